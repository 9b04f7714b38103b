"""The example data of `make screenshots`."""

from contextlib import closing

from bench.harness.response_times import signed_in
from scripts.screenshots import PAGES, start_with_examples
from tests.end_to_end.systems import Process
from tests.web.dashboard.pages import figures


def test_all_pages_exist_and_the_clicks_reach_into_the_previous_period() -> None:
    with closing(Process("run", {})) as service:
        start_with_examples(service)
        with signed_in(service.urls[0]) as client:
            pages = {name: client.get(path) for name, path in PAGES.items()}
    errors = {name: page.status_code for name, page in pages.items() if page.status_code != 200}
    assert errors == {"visitor-404": 404, "visitor-410": 410}
    assert figures(pages["link"])["Previous period"] != "0"
