"""Facts on the page, and its colours."""

import re
from dataclasses import replace
from importlib.resources import files
from pathlib import Path

import pytest

from metalswarm.cluster.verdict import Check
from metalswarm.commands.report.facts import Health, page_of
from metalswarm.commands.report.page import render_page
from metalswarm.model.finding import Cure, Finding
from metalswarm.volumes.inspecting.status import BackupStatus, VolumeStatus
from tests.unit.report.fleets import NOW, fleet_of_size, page_of_size, status_of, update_of


def test_servers_are_in_their_racks_with_their_health(tmp_path: Path) -> None:
    page = page_of_size(tmp_path, 40)
    assert [(rack, len(tiles)) for rack, tiles in page.racks] == [("r01", 14), ("r02", 13), ("r03", 13)]
    assert page.count == {Health.GOOD: 33, Health.OFF: 4, Health.FAULT: 2, Health.HOLD: 1}
    assert "r02-02: ready: SSH does not answer" in page.findings


def test_what_may_still_fail_is_what_the_quorum_allows(tmp_path: Path) -> None:
    fleet = fleet_of_size(tmp_path, 12)
    found = status_of(fleet)
    name = "r02-01"
    broken = replace(found.hosts[name], swarm=Check("manager, unreachable", False))
    page = page_of(fleet, replace(found, hosts={**found.hosts, name: broken}), (), {}, NOW)
    ((_, (managers, servers)),) = page.clusters
    assert (managers.spare, managers.rack) == (0, "")
    assert (servers.spare, servers.rack) == (1, "")
    assert "none may fail" in render_page(page)


def test_the_rack_that_holds_a_majority_is_named(tmp_path: Path) -> None:
    fleet = fleet_of_size(tmp_path, 12)
    hosts = {name: replace(host, rack="r01") for name, host in fleet.hosts.items()}
    page = page_of(replace(fleet, hosts=hosts), status_of(fleet), (), {}, NOW)
    assert "If rack r01 fails, the majority is lost." in render_page(page)


def test_the_time_line_shows_the_longest_path(tmp_path: Path) -> None:
    fleet = fleet_of_size(tmp_path, 500)
    operations = update_of(fleet)
    last = max(operations, key=lambda one: one.ended or 0)
    update = page_of(fleet, status_of(fleet), operations, {}, NOW).update
    assert update is not None
    assert [step.subject for step in update.path] == [last.subject] * 6
    assert update.path[2].wait == "SSH answers"
    assert last.subject in [name for name, _ in update.rows]
    assert len(update.rows) + update.left_out == 450
    assert update.errors == ()


def test_of_hosts_that_still_run_the_first_by_name_are_shown(tmp_path: Path) -> None:
    fleet = fleet_of_size(tmp_path, 40)
    names, first = sorted(fleet.hosts), update_of(fleet)[0]
    log = [replace(first, subject=name, began=first.began + at * 0.013, ended=None) for at, name in enumerate(names)]
    log[0] = replace(log[0], ended=first.began + 7.3)
    update = page_of(fleet, replace(status_of(fleet), updating=True), log, {}, NOW).update
    assert update is not None
    assert [name for name, _ in update.rows] == names[:24]


def test_the_headline_names_the_worst(tmp_path: Path) -> None:
    fleet = fleet_of_size(tmp_path, 12)
    found, log = status_of(fleet), update_of(fleet)
    name = next(iter(fleet.hosts))
    held = replace(fleet, hosts={**fleet.hosts, name: replace(fleet.hosts[name], hold="new fan")})
    failed = [replace(log[0], error="no answer"), *log[1:]]
    running = [replace(log[-1], ended=None), *log[:-1]]
    old = replace(
        found,
        hosts={
            **found.hosts,
            name: replace(
                found.hosts[name],
                upkeep=(Finding.fault("certificate-expiring", "host n1", "it expires", Cure("renew it")),),
            ),
        },
    )
    pages = {
        "12 servers, all in order": page_of(fleet, found, log, {}, NOW),
        "11 of 12 servers in order, 1 on hold": page_of(held, found, log, {}, NOW),
        "12 servers in order, but the last update failed": page_of(fleet, found, failed, {}, NOW),
        "12 servers in order, and 1 other finding": page_of(fleet, old, log, {}, NOW),
        "An update runs on 12 servers": page_of(fleet, replace(found, updating=True), running, {}, NOW),
    }
    assert [page.headline for page in pages.values()] == [*pages]
    said = {title: render_page(page) for title, page in pages.items()}
    assert f"BootDevice {log[0].subject}: no answer" in said["12 servers in order, but the last update failed"]
    assert f"{name}: it expires" in said["12 servers in order, and 1 other finding"]


def brightness(colour: str) -> float:
    """Relative luminance. Source: WCAG 2.2."""
    parts = [int(colour[at : at + 2], 16) / 255 for at in (1, 3, 5)]
    red, green, blue = (part / 12.92 if part <= 0.04045 else ((part + 0.055) / 1.055) ** 2.4 for part in parts)
    return 0.2126 * red + 0.7152 * green + 0.0722 * blue


@pytest.mark.parametrize("scheme", [0, 1])
@pytest.mark.parametrize("ground", ["paper", "card"])
@pytest.mark.parametrize("text", ["ink", "dim", "bad"])
def test_each_text_can_be_read_on_its_ground(scheme: int, ground: str, text: str) -> None:
    css = files("metalswarm.commands.report").joinpath("page.css").read_text()
    colours = dict(re.findall(r"--(\w+): (#\w{6});", css.split(":root {")[scheme + 1]))
    light, dark = sorted((brightness(colours[ground]), brightness(colours[text])), reverse=True)
    assert (light + 0.05) / (dark + 0.05) >= 4.5


def test_volumes_are_shown_with_their_hosts_and_stale_copies(tmp_path: Path) -> None:
    fleet = fleet_of_size(tmp_path, 12)
    found = replace(status_of(fleet), volumes=(VolumeStatus("data", "blue", ("r01-01",), ("db",), stale=("r02-01",)),))
    text = re.sub(r"(<[^>]*>|\s)+", " ", render_page(page_of(fleet, found, (), {}, NOW)))
    assert "data in blue r01-01 db bound r02-01" in text


@pytest.mark.parametrize(
    ("backup", "cell"),
    [
        (None, '"">'),
        (BackupStatus(), '"">none yet'),
        (BackupStatus(age=300), '"">5 min ago'),
        (BackupStatus(age=3 * 86400, fault="overdue", error="refused"), '"bad">3 days ago, last attempt failed'),
    ],
)
def test_the_age_of_a_backup_is_shown_and_an_overdue_one_is_a_finding(
    tmp_path: Path, backup: BackupStatus | None, cell: str
) -> None:
    fleet = fleet_of_size(tmp_path, 12)
    found = replace(status_of(fleet), volumes=(VolumeStatus("data", "blue", ("r01-01",), backup=backup),))
    page = page_of(fleet, found, (), {}, NOW)
    table = render_page(page).partition("<th>Last backup</th></tr>")[2].partition("</tr>")[0]
    assert table.rstrip().endswith(f"<td><span class={cell}</span></td>")
    assert ("volume data in blue: overdue: refused" in page.findings) == ("bad" in cell)
