"""The manual as a site."""

from __future__ import annotations

import json
import subprocess
import sys
from pathlib import Path

from tests.unit.docs.markdown import CHECKOUT


def test_the_site_builds_without_a_warning_and_its_search_has_every_page(tmp_path: Path) -> None:
    command = [sys.executable, "-m", "mkdocs", "build", "--strict", "--site-dir", str(tmp_path)]
    build = subprocess.run(command, cwd=CHECKOUT, capture_output=True, text=True, check=False)
    assert build.returncode == 0, build.stderr
    entries = json.loads((tmp_path / "search" / "search_index.json").read_text(encoding="utf-8"))["docs"]
    pages = {entry["location"].partition("#")[0] for entry in entries}
    assert len(pages) == len(list(CHECKOUT.glob("docs/**/*.md")))
