"""The backup and restore of pinned directories on a host, with real restic and rsync."""

import os
import shutil
from pathlib import Path

import pytest

from tests.unit.features.test_backup_scripts import PLACE, Host
from tests.unit.features.test_backup_scripts import empty_repository as empty_repository  # a fixture
from tests.unit.features.test_backup_scripts import host as host  # a fixture

pytestmark = pytest.mark.integration

PIN, COPY = "shop_wiki.pinned", "incoming-restore"


@pytest.fixture
def wiki(host: Host) -> Path:
    """The directory of a pinned service."""
    directory = host.root / "srv/my wiki"
    directory.mkdir(0o750, parents=True)
    (directory / "page").write_text("saved")
    host.bind(PIN)
    host.start("shop_wiki", directory, Path("/var/run/docker.sock"))
    return directory


def back_up_and_fetch(host: Host) -> Path:
    host.run("now", PIN)
    host.run("fetch", PIN, PLACE, host.snapshots()[-1].id, COPY)
    return host.root / "volumes" / PIN / COPY


def kept_pages(host: Host, pin: str = PIN) -> list[str]:
    return [page.read_text() for page in host.root.glob(f"volumes/{pin}/_data/*/page")]


def test_directories_and_files_are_saved_in_a_pause_of_all_writers_and_restored(host: Host, wiki: Path) -> None:
    file, cache = wiki.with_name("wiki.db"), wiki.with_name("cache")
    file.write_text("saved")
    cache.mkdir()
    host.start("shop_wiki", wiki, file, cache)
    host.start("shop_cron", wiki / "jobs")
    host.start("shop_monitor", Path("/"))
    host.configure(exclude=(f"{cache}/",))
    back_up_and_fetch(host)
    assert host.pauses() == ["shop_cron shop_wiki"]
    for path in (file, wiki / "page", wiki / "new"):
        path.write_text("later")
    assert host.run("plan_exchange", PIN, COPY, "replace", *map(str, (wiki, file, cache))) == f"{cache}\n"
    host.run("exchange", f"{PIN}/{COPY}")
    assert (os.listdir(wiki), (wiki / "page").read_text(), file.read_text()) == (["page"], "saved", "saved")
    assert kept_pages(host) == ["later"]


def test_pins_that_share_a_directory_keep_its_files_through_an_interruption(host: Host, wiki: Path) -> None:
    other = "shop_cron.pinned"
    shutil.copytree(back_up_and_fetch(host), host.bind(other).with_name(COPY))
    (wiki / "page").write_text("later")
    for pin in (PIN, other):
        host.run("plan_exchange", pin, COPY, "replace", str(wiki))
    exchange = ("exchange", f"{PIN}/{COPY}", f"{other}/{COPY}")
    host.configure(more=f'rsync() {{ command rsync "$@"; [[ $* != *{COPY}* ]]; }}')
    host.run(*exchange, check=False)
    host.configure()
    assert "is being restored" in host.run("now", PIN, check=False)
    host.run(*exchange)
    assert ((wiki / "page").read_text(), kept_pages(host), kept_pages(host, other)) == ("saved", ["later"], ["later"])


def test_a_new_host_gets_the_directory_unless_it_has_other_files_there(host: Host, wiki: Path) -> None:
    back_up_and_fetch(host)
    assert "has other files" in host.run("plan_exchange", PIN, COPY, "fill", str(wiki), check=False)
    shutil.rmtree(wiki.parent)
    host.run("plan_exchange", PIN, COPY, "fill", str(wiki))
    host.run("exchange", f"{PIN}/{COPY}")
    assert ((wiki / "page").read_text(), wiki.stat().st_mode & 0o777) == ("saved", 0o750)


def test_a_stopped_service_is_backed_up_only_if_its_directories_are_known(host: Host, wiki: Path) -> None:
    container = host.root / "containers/shop_wiki"
    container.unlink()
    assert "are unknown" in host.run("now", PIN, check=False)
    host.start("shop_wiki", wiki)
    host.run("now", PIN)
    container.unlink()
    (wiki / "page").write_text("last")
    assert [page.read_text() for page in back_up_and_fetch(host).glob("*/page")] == ["last"]


def test_a_directory_that_contains_its_own_copy_is_refused(host: Host, wiki: Path) -> None:
    host.start("shop_wiki", host.root)
    assert "backup.volumes.exclude" in host.run("now", PIN, check=False)


def test_a_restore_does_not_write_through_hard_links(host: Host, wiki: Path) -> None:
    page, draft, outside = wiki / "page", wiki / "draft", wiki.with_name("own copy")
    draft.write_text("other")
    back_up_and_fetch(host)
    page.write_text("later")
    draft.unlink()
    for link in (draft, outside):
        link.hardlink_to(page)
    host.run("plan_exchange", PIN, COPY, "replace", str(wiki))
    host.run("exchange", f"{PIN}/{COPY}")
    assert [path.read_text() for path in (page, draft, outside)] == ["saved", "other", "later"]


def test_a_directory_with_an_odd_name_is_saved_and_restored(host: Host, wiki: Path) -> None:
    odd = wiki.rename(wiki.with_name("a+b%2B:c [*] $(x) 'ü\" \\n "))
    host.start("shop_wiki", odd)
    back_up_and_fetch(host)
    (odd / "page").write_text("later")
    host.run("plan_exchange", PIN, COPY, "replace", str(odd))
    host.run("exchange", f"{PIN}/{COPY}")
    assert ((odd / "page").read_text(), kept_pages(host)) == ("saved", ["later"])
