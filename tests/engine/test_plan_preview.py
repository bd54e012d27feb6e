"""The real program on the real engine, its links without metal: what a preview refuses and what it tells."""

import json

import pytest

from tests.engine.project import CHECKOUT, Outcome
from tests.engine.test_refused_plan import PARTS
from tests.unit.small_fleet import document, write_inventory

pytestmark = pytest.mark.engine

BLUE = "clusters.blue.managers"


def three_managers() -> dict:
    wanted = document()
    wanted["clusters"]["blue"]["managers"] = ["n1", "n2", "n3"]
    wanted["pools"] = {
        "core": {"cluster": "blue", "hosts": ["n1", "n2", "n3", "n4"], "generation": 1},
        "spare": {"purpose": "free", "hosts": ["n5"], "generation": 1},
    }
    return wanted


@pytest.fixture
def stack(project, tmp_path):
    project.name = "metalswarm"
    project.environment["LINK_LOG"] = str(tmp_path / "log")
    (tmp_path / "log").write_text("")
    project.folder.mkdir()
    write_inventory(project.folder)
    project.create("import parts\n" + (CHECKOUT / "__main__.py").read_text(), modules={"parts.py": PARTS})
    return project


def ask(stack, wanted: dict, *, up: bool = False) -> Outcome:
    stack.config({"metalswarm:fleet": json.dumps(wanted)})
    return stack.up() if up else stack.preview()


def edit(**changes) -> dict:
    """Three managers, changed: `hosts` and `pools` are merged, all else belongs to the cluster."""
    wanted = three_managers()
    wanted["hosts"] = changes.pop("hosts", {})
    wanted["pools"] |= changes.pop("pools", {})
    wanted["clusters"]["blue"] |= changes
    return wanted


def again(*hosts: str) -> dict:
    return {host: {"generation": 2} for host in hosts}


def test_a_preview_refuses_in_words_and_names_its_overrides(stack) -> None:
    ask(stack, three_managers(), up=True).expect()

    refused = ask(stack, edit(managers=["n1", "n2"])).expect(ok=False)
    (error,) = refused.diagnostics("error")
    assert "configuration refused:" in error["message"]
    assert f'{BLUE} = ["n1", "n2"]: 2 tolerate no failure' in error["message"]
    assert "Traceback" not in refused.output

    refused = ask(stack, edit(hosts=again("n1", "n2"))).expect(ok=False)
    assert "set `clusters.blue.override: [tolerance]` in the stack file" in refused.output
    waived = ask(stack, edit(hosts=again("n1", "n2"), override=["tolerance"])).expect()
    assert "blue: tolerance overridden: 2 of 3 Swarm managers would be removed" in waived.output
    stays = ask(stack, edit(override=["tolerance"])).expect()
    assert "override tolerance has no effect on this change" in stays.output
    assert set(stays.changes) == {"same"}


def test_only_an_update_with_changes_points_to_its_progress(stack) -> None:
    watch = "To see what each host and stack waits for, run `metalswarm status --watch"
    assert watch not in ask(stack, three_managers()).expect().output
    preview, _, _ = stack.run("up", "--yes", "--stack", "dev").expect().output.partition("Updating (dev)")
    assert watch in preview
    assert watch not in stack.run("up", "--yes", "--stack", "dev").expect().output


def test_an_override_works_once_and_again_after_the_printed_edit(stack) -> None:
    def reinstalling(generation: int, **limits) -> dict:
        hosts = {name: {"generation": generation} for name in ("n1", "n2")}
        return edit(hosts=hosts, override=["tolerance"]) | {"limits": limits}

    ask(stack, three_managers(), up=True).expect()
    ask(stack, reinstalling(2), up=True).expect()
    stack.run("refresh", "--yes", "--stack", "dev").expect()
    renewal = "used up that consent, set `limits.renew: [override/blue/tolerance@2]` in the stack file"
    assert renewal in ask(stack, reinstalling(3)).expect(ok=False).output
    harmless = ask(stack, reinstalling(2), up=True).expect()
    assert "tolerance" not in harmless.output
    assert renewal in ask(stack, reinstalling(3)).expect(ok=False).output
    assert "tolerance overridden" in ask(stack, reinstalling(3, renew=["override/blue/tolerance@2"])).expect().output
