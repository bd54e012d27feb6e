"""The page in a real browser without a network."""

import shutil
from collections.abc import Iterator
from dataclasses import replace
from pathlib import Path

import pytest
from playwright.sync_api import Browser, Page, sync_playwright

from metalswarm.commands.report.facts import page_of
from metalswarm.commands.report.page import render_page
from tests.unit.report.fleets import NOW, fleet_of_size, page_of_size, status_of

CHROMIUM = shutil.which("chromium")
# Each of them would look for the network.
QUIET = ["--disable-quic", "--disable-background-networking", "--disable-component-update", "--disable-sync"]

pytestmark = [
    pytest.mark.root,
    pytest.mark.skipif(CHROMIUM is None, reason="no chromium on PATH"),
    pytest.mark.xdist_group("browser"),
]


@pytest.fixture(scope="module")
def browser() -> Iterator[Browser]:
    with sync_playwright() as playwright:
        browser = playwright.chromium.launch(executable_path=CHROMIUM, args=QUIET)
        yield browser
        browser.close()


def shown(
    browser: Browser, folder: Path, html: str, width: int = 1280, scheme: str = "light"
) -> tuple[Page, list[str]]:
    """Open a page from a file, and return it with everything that it asked for or complained about."""
    file = folder / "report.html"
    file.write_text(html, encoding="utf-8")
    context = browser.new_context(viewport={"width": width, "height": 844}, color_scheme=scheme, offline=True)  # type: ignore[arg-type]
    page, noise = context.new_page(), []
    page.on("console", lambda message: noise.append(message.text))
    page.on("dialog", lambda dialog: noise.append(dialog.message))
    page.on("request", lambda request: noise.append(request.url))
    page.goto(file.as_uri())
    return page, [text for text in noise if text != file.as_uri()]


@pytest.mark.parametrize("size", [6, 500])
@pytest.mark.parametrize(("width", "scheme"), [(390, "dark"), (1280, "light")])
def test_it_fits_each_screen_and_loads_nothing(
    browser: Browser, tmp_path: Path, size: int, width: int, scheme: str
) -> None:
    page, noise = shown(browser, tmp_path, render_page(page_of_size(tmp_path, max(size, 12))), width, scheme)
    assert noise == []
    assert page.evaluate("document.documentElement.scrollWidth") == width
    assert page.locator(".rack li").count() == max(size, 12)
    assert page.locator(".rack li").last.bounding_box()["width"] > 60  # type: ignore[index]


def test_a_search_shows_what_it_finds_and_a_click_the_servers_line(browser: Browser, tmp_path: Path) -> None:
    page, noise = shown(browser, tmp_path, render_page(page_of_size(tmp_path, 500)))
    page.get_by_role("searchbox").fill("r05 ssh")
    assert page.locator(".rack li:not(.other)").all_inner_texts() == ["r05-01\nworker, fault"]
    page.get_by_role("link", name="r05-01").click()
    row = page.locator("tr:target")
    assert row.is_visible()
    assert row.locator("th").inner_text() == "r05-01"
    assert noise == []


def test_text_of_users_stays_text(browser: Browser, tmp_path: Path) -> None:
    attack = "</title><script>alert(1)</script><img src=x onerror='alert(2)'>"
    fleet = fleet_of_size(tmp_path, 12)
    name = next(iter(fleet.hosts))
    held = replace(fleet.hosts[name], hold=attack)
    found = status_of(fleet)
    service = replace(found.stacks[0].services[0], image=attack, error=f"No such image: {attack}")
    found = replace(found, stacks=(replace(found.stacks[0], services=(service,)),), note=f"`{attack}`")
    html = render_page(page_of(replace(fleet, hosts={**fleet.hosts, name: held}), found, (), {}, NOW))
    page, noise = shown(browser, tmp_path, html)
    assert noise == []
    assert page.locator("img").count() == 0
    assert page.get_by_text(f"on hold: {attack}").count() == 1
    assert page.locator("td.image").inner_text() == attack
    assert page.locator(".note code").inner_text() == attack
