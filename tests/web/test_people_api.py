"""The API for people."""

import httpx

from tests.web.conftest import Clock, FakeSpool, Links, client_for, make_shortener
from urlshortener.accounts.people import People
from urlshortener.server.readiness import Readiness


async def test_a_person_is_invited_gets_another_role_and_is_removed(
    links: Links, spool: FakeSpool, clock: Clock, readiness: Readiness, people: People, visitor: httpx.AsyncClient
) -> None:
    async with client_for(make_shortener(links, spool, clock, readiness, people=people)) as api:
        invitation = (await api.post("/api/v1/people", json={"email": "Ana@example.org"})).json()
        await visitor.post(invitation["path"], data={"password": "correct horse"})
        again = await api.post("/api/v1/people", json={"email": "ana@example.org", "role": "admin"})
        assert again.status_code == 201
        (ana,) = (await api.get("/api/v1/people")).json()["items"]
        assert ana == {"id": ana["id"], "email": "ana@example.org", "role": "editor", "has_password": True}
        assert (await visitor.get("/ui/keys")).status_code == 403

        path = f"/api/v1/people/{ana['id']}"
        assert (await api.patch(path, json={"role": "admin"})).json() == {**ana, "role": "admin"}
        assert (await visitor.get("/ui/keys")).status_code == 200

        assert (await api.delete(path)).status_code == 204
        assert (await visitor.get("/ui/keys")).status_code == 303
        assert (await api.patch(path, json={"role": "admin"})).status_code == 404
