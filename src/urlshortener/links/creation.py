"""The result of a request for a new link. The link may have existed before."""

import dataclasses
from dataclasses import dataclass

from urlshortener.errors import Gone, InvalidRequest
from urlshortener.links.link import Draft, Link
from urlshortener.links.validation import REUSE_FIELDS
from urlshortener.messages import Message
from urlshortener.principal import Principal, Role


@dataclass(frozen=True, slots=True)
class Creation:
    """A requested link. It is new unless it is reused or replayed."""

    link: Link
    is_reused: bool = False  # it was found because of `NewLink.reuse`
    is_replayed: bool = False  # it was created earlier with the same idempotency key


def is_same(link: Link, draft: Draft) -> bool:
    """Return whether a link has the same options as a draft. If the client chose a code, it must match too."""
    has_code = not draft.code_was_chosen or link.code == draft.code
    return has_code and all(getattr(link, name) == getattr(draft, name) for name in REUSE_FIELDS)


def outcome_for(principal: Principal, draft: Draft, stored: Link | InvalidRequest) -> Creation | InvalidRequest:
    """Return the answer to a request for a new link. After a repeated request, `stored` may be an older link."""
    if isinstance(stored, InvalidRequest):
        return stored
    if stored.is_deleted:
        return Gone(Message("The link that was created with this Idempotency-Key has been deleted."), "Idempotency-Key")
    is_replayed = stored.id != draft.id  # a draft keeps its id when the service itself retries the write
    if principal.has(Role.VIEWER):
        return Creation(stored, is_replayed=is_replayed)
    # A creator must not see what others have changed since.
    sent = {name: getattr(draft, name) for name in ("target", "enabled", *REUSE_FIELDS)}
    return Creation(dataclasses.replace(stored, **sent, updated_at=stored.created_at), is_replayed=is_replayed)
