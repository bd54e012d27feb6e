import sys
from pathlib import Path

import pytest

from metalswarm.context import Context
from metalswarm.errors import MetalError
from metalswarm.settings.access import Access
from metalswarm.settings.secrets.credentials import Credentials
from metalswarm.settings.sections.docker import DockerSpec
from metalswarm.settings.sections.limits import Deadlines, Limits
from metalswarm.settings.spec import Fleet, HostFacts, ReadyFloors
from metalswarm.wait import Run

ACCESS = Access("n1", "192.0.2.1", 22, "root", "default", False)
FACTS = HostFacts("n1", ACCESS, None, None, None, (), None, None, False, False, False)


@pytest.fixture
def ctx() -> Context:
    fleet = Fleet(
        owner="shop/prod",
        hosts={},
        clusters={},
        limits=Limits(),
        deadlines=Deadlines(),
        ready=ReadyFloors(),
        docker=DockerSpec(),
        consul=None,
        unmanaged={"n1": FACTS},
    )
    return Context.open(fleet, Credentials.from_config({"metalswarm:seed": "c2VjcmV0"}, {}), Run())


def test_another_run_shares_the_connections(ctx: Context) -> None:
    run = Run()
    other = ctx.with_run(run)
    assert other.run is run
    assert other.ssh is ctx.ssh
    assert other.bmcs is ctx.bmcs
    ctx.close()


def test_a_host_is_reached_as_the_inventory_says_also_outside_of_every_pool(ctx: Context) -> None:
    assert ctx.access("n1") == ACCESS
    with pytest.raises(MetalError, match="n9: not in the inventory"):
        ctx.access("n9")


def test_a_closed_site_makes_no_new_connections(ctx: Context) -> None:
    other = ctx.with_run(Run())
    ctx.close()
    other.close()
    with pytest.raises(RuntimeError, match="closed"):
        _ = other.ssh


def test_no_secret_shows(ctx: Context) -> None:
    assert "c2VjcmV0" not in repr(ctx)


def test_opening_a_site_loads_no_client() -> None:
    import subprocess

    code = "import metalswarm.context, sys; print([m for m in ('asyncssh', 'pyghmi', 'httpx') if m in sys.modules])"
    root = Path(__file__).resolve().parents[2]
    assert subprocess.run([sys.executable, "-c", code], capture_output=True, text=True, cwd=root).stdout == "[]\n"
