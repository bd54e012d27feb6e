"""The password of a BMC by another's hand: `ipmi_sim`, which keeps sixteen bytes of a new one whatever it says."""

from pathlib import Path

import pytest

from metalswarm.bmc.change_password import ensure_password
from metalswarm.bmc.password_journal import Records
from metalswarm.bmc.pool import BmcPool
from metalswarm.errors import BmcError, BmcFault
from metalswarm.settings.secrets.credentials import Credentials
from metalswarm.wait import Run
from tests.bmc.simulator import PASSWORD, USER, SimulatedBmc

pytestmark = [pytest.mark.root]

SECRETS = {
    "metalswarm:bmc-test": f"{USER}:{PASSWORD}",
    "metalswarm:bmc-next": f"{USER}:next-password",
    "metalswarm:bmc-long": f"{USER}:twenty-bytes-of-text",
}


def use(bmc: SimulatedBmc, folder: Path) -> tuple[BmcPool, Credentials]:
    credentials = Credentials.from_config(SECRETS, {})
    return BmcPool(credentials, sessions=4, per_subnet=4, interval=0, records=Records(folder)), credentials


def power(pool: BmcPool, bmc: SimulatedBmc) -> str:
    with pool.open(bmc.address, deadline=Run().deadline(20)) as opened:
        return str(opened.power())


def test_the_password_is_changed_and_a_second_client_logs_in_with_it(start_bmc, tmp_path):
    bmc = start_bmc()
    pool, credentials = use(bmc, tmp_path / "records")
    assert ensure_password(pool, credentials, bmc.address, "next", deadline=Run().deadline(30))
    assert power(pool, bmc) == "off"
    assert asked_by_ipmitool(bmc, "next-password").endswith("is off")
    assert ensure_password(pool, credentials, bmc.address, "test", deadline=Run().deadline(30))
    assert asked_by_ipmitool(bmc, PASSWORD).endswith("is off")


def test_one_that_it_would_cut_off_is_not_left_behind(start_bmc, tmp_path):
    bmc = start_bmc()
    pool, credentials = use(bmc, tmp_path / "records")
    with pytest.raises(BmcError) as caught:
        ensure_password(pool, credentials, bmc.address, "long", deadline=Run().deadline(30))
    assert caught.value.fault is BmcFault.NOT_APPLIED
    assert power(pool, bmc) == "off"
    assert asked_by_ipmitool(bmc, PASSWORD).endswith("is off")


def asked_by_ipmitool(bmc: SimulatedBmc, password: str) -> str:
    from lab.process import output

    where = ["-H", bmc.ip, "-p", str(bmc.address.port), "-U", USER, "-E"]
    command = ["ipmitool", "-I", "lanplus", "-C", "3", "-N", "2", "-R", "3", *where, "chassis", "power", "status"]
    return output(command, env={"IPMI_PASSWORD": password}).strip()
