"""Real `ipmi_sim` BMCs on 127.0.9.0/24, and pools that log in to them."""

import itertools
import os
from collections.abc import Callable, Iterator
from pathlib import Path

import pytest

from lab.bmc.service import ensure_modules
from lab.install import missing
from metalswarm.bmc.pool import BmcPool
from metalswarm.settings.access import IpmiDriver
from metalswarm.settings.secrets.credentials import BmcLogin
from tests.bmc.bmc_network import BmcNetwork
from tests.bmc.ipmi.conftest import OneLogin
from tests.bmc.simulator import PASSWORD, USER, SimulatedBmc
from tests.bmc.workstation import Workstation
from tests.unit.ssh.loopback_sshd import need_sshd

_last_octet = itertools.count(1)


@pytest.fixture(scope="session")
def ipmi_sim() -> None:
    """Skip where ipmi_sim cannot run."""
    if os.geteuid() != 0:
        pytest.skip("simulated BMCs need root")
    if lacking := missing():
        pytest.skip(f"simulated BMCs need the Debian packages {' '.join(lacking)}: metalswarm lab install")


# Each session of pyghmi starts a process, which is too slow for `make test`.
@pytest.fixture(params=[IpmiDriver.BUILTIN, pytest.param(IpmiDriver.PYGHMI, marks=pytest.mark.integration)])
def driver(request: pytest.FixtureRequest) -> IpmiDriver:
    """Run a test with each IPMI driver."""
    return request.param


def make_pool(user: str = USER, password: str = PASSWORD, **how: object) -> BmcPool:
    """Make a pool that waits for nobody."""
    settings: dict[str, object] = {"sessions": 64, "per_subnet": 64, "interval": 0} | how
    return BmcPool(OneLogin(BmcLogin(user, password)), **settings)  # type: ignore[arg-type]


@pytest.fixture(scope="session")
def modules(tmp_path_factory: pytest.TempPathFactory) -> Path:
    """Compile the lab's modules for `ipmi_sim`."""
    return ensure_modules(tmp_path_factory.mktemp("modules"))


@pytest.fixture
def start_bmc(tmp_path: Path, request: pytest.FixtureRequest, ipmi_sim: None) -> Iterator[Callable[..., SimulatedBmc]]:
    """Start simulated BMCs; keywords are those of SimulatedBmc, and `boot_flags` for the lab's modules."""
    running: list[SimulatedBmc] = []

    def start(**how: object) -> SimulatedBmc:
        ip = f"127.0.9.{next(_last_octet)}"
        folder = tmp_path / ip
        folder.mkdir()
        if how.pop("boot_flags", False):
            how["modules"] = request.getfixturevalue("modules")
        bmc = SimulatedBmc(folder, ip, **how)  # type: ignore[arg-type]
        running.append(bmc)
        bmc.start()
        return bmc

    yield start
    for bmc in running:
        bmc.stop()


@pytest.fixture
def workstation(tmp_path: Path) -> Workstation:
    return Workstation(tmp_path / "project")


@pytest.fixture
def network(tmp_path: Path, workstation: Workstation, ipmi_sim: None) -> Iterator[BmcNetwork]:
    """A network for BMCs behind the jump host `gate`, which the workstation's inventory uses for all of them."""
    need_sshd()
    network = BmcNetwork(tmp_path / "gate")
    workstation.inventory["jumps"] = {"gate": network.entry}
    workstation.inventory["defaults"]["bmc"]["jump"] = "gate"
    workstation.secrets["ssh-jump"] = network.key
    yield network
    network.close()
