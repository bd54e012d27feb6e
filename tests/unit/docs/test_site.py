"""The manual as a site."""

import json
import re
import subprocess
import sys
from html.parser import HTMLParser
from pathlib import Path

import pytest

from tests.unit.docs.markdown import CHECKOUT

pytestmark = pytest.mark.xdist_group("site")

OTHER_SITE = re.compile(r"(?:https?:)?//")
CSS_ADDRESS = re.compile(r"""(?:url\(|@import)\s*["']?([^"')\s]+)""")


@pytest.fixture(scope="module")
def site(tmp_path_factory: pytest.TempPathFactory) -> Path:
    """Build the site. Any warning fails the build."""
    folder = tmp_path_factory.mktemp("site")
    command = [sys.executable, "-m", "mkdocs", "build", "--strict", "--site-dir", str(folder)]
    build = subprocess.run(command, cwd=CHECKOUT, capture_output=True, text=True, check=False)
    assert build.returncode == 0, build.stderr
    return folder


class Downloads(HTMLParser):
    """Addresses that a browser requests for a page without a click."""

    def __init__(self, html: str) -> None:
        super().__init__()
        self.addresses: list[str] = []
        self.feed(html)

    def handle_starttag(self, tag: str, attrs: list[tuple[str, str | None]]) -> None:
        attributes = dict(attrs)
        # The theme's script asks the forge for the statistics of a link that is marked as the source.
        is_plain_link = tag == "a" and attributes.get("data-md-component") != "source"
        if not is_plain_link:
            self.addresses += [address for name in ("href", "src", "srcset") if (address := attributes.get(name))]


def test_the_search_has_every_page(site: Path) -> None:
    entries = json.loads((site / "search" / "search_index.json").read_text(encoding="utf-8"))["docs"]
    pages = {entry["location"].partition("#")[0] for entry in entries}
    assert len(pages) == len(list(CHECKOUT.glob("docs/**/*.md")))


def test_the_site_loads_nothing_from_other_sites(site: Path) -> None:
    addresses = {address for page in site.rglob("*.html") for address in Downloads(page.read_text("utf-8")).addresses}
    addresses |= {address for style in site.rglob("*.css") for address in CSS_ADDRESS.findall(style.read_text("utf-8"))}
    assert "manual.css" in addresses
    assert sorted(filter(OTHER_SITE.match, addresses)) == []


def test_each_warning_becomes_an_admonition(site: Path) -> None:
    written = sum(page.read_text("utf-8").count("> [!WARNING]\n") for page in CHECKOUT.glob("docs/**/*.md"))
    shown = sum(page.read_text("utf-8").count('class="admonition warning"') for page in site.rglob("*.html"))
    assert shown == written > 0


def test_code_is_highlighted(site: Path) -> None:
    assert '<span class="nt">services</span>' in (site / "applications/releases/index.html").read_text("utf-8")
