"""The page "Live" in a browser, while RabbitMQ does not answer."""

from contextlib import closing

from axe_playwright_python.sync_playwright import Axe  # type: ignore[import-untyped]
from playwright.sync_api import Browser, expect

from tests.end_to_end.browser import click, new_page, shorten, sign_in
from tests.end_to_end.systems import all_in_one
from tests.local_servers.rabbitmq import Rabbitmq


def test_clicks_wait_while_rabbitmq_does_not_answer_and_are_counted_afterwards(
    chromium: Browser, own_rabbitmq: Rabbitmq
) -> None:
    vhost = own_rabbitmq.fresh_vhost()
    broker = f"amqp://{own_rabbitmq.user}@{own_rabbitmq.host}:{own_rabbitmq.port}/{vhost}"
    with closing(all_in_one({"EVENTS_URL": broker, "EVENTS_PASSWORD": own_rabbitmq.password})) as system:
        system.start()
        with new_page(chromium) as page:
            sign_in(page, system)
            code = shorten(page)
            page.get_by_role("link", name="Live").click()
            assert Axe().run(page).violations_count == 0
            counted, waiting = (
                page.locator("dl div").filter(has=page.get_by_text(name, exact=True)).locator(".count")
                for name in ("Counted", "Waiting to be counted")
            )
            expect(waiting).to_have_text("0")
            own_rabbitmq.pause()
            for _ in range(7):
                click(system, code)
            expect(waiting).to_have_text("7", timeout=30_000)
            expect(waiting).to_be_visible()
            expect(page.get_by_text("7 clicks are waiting.")).to_be_visible()
            own_rabbitmq.resume()
            expect(counted).to_have_text("7", timeout=60_000)
            expect(waiting).to_have_text("0")
            expect(page.get_by_text("Counting is up to date")).to_be_visible(timeout=30_000)
