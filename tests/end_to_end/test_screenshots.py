"""The example data of `make screenshots`."""

import shutil
import subprocess
import sys
from contextlib import closing
from pathlib import Path

from bench.harness.response_times import signed_in
from scripts.screenshots import PAGES, ROOT, start_with_examples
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


def test_the_script_refuses_the_virtual_environment_of_another_checkout(tmp_path: Path) -> None:
    shutil.copytree(ROOT / "scripts", tmp_path / "scripts")
    (tmp_path / "tests").symlink_to(ROOT / "tests")
    command = [sys.executable, "-m", "scripts.screenshots", "--serve"]
    done = subprocess.run(command, cwd=tmp_path, capture_output=True, text=True, check=False, timeout=30)
    assert done.returncode == 1
    assert str(ROOT / "src") in done.stderr and "make screenshots" in done.stderr
