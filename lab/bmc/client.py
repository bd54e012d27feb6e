"""Client of a lab's BMCs: ipmitool, which shares no code with metalswarm, and the login."""

import secrets
from dataclasses import dataclass, field
from enum import StrEnum
from pathlib import Path

from lab.process import output, replace_file
from lab.spec import HostSpec, LabError


@dataclass(frozen=True)
class BmcLogin:
    """User and password of all BMCs of a lab."""

    user: str
    password: str = field(repr=False)


def ensure_login(path: Path) -> BmcLogin:
    """Read the login from `path` ("user:password", mode 0600); a missing one is made."""
    if not path.exists():
        path.parent.mkdir(parents=True, exist_ok=True, mode=0o700)
        # ipmi_sim cuts passwords at 19 characters.
        replace_file(path, f"admin:{secrets.token_hex(8)}\n", 0o600)
    return read_login(path)


def read_login(path: Path) -> BmcLogin:
    """Read the login from `path`.

    :raises LabError: `up` has not made one yet.
    """
    try:
        user, _, password = path.read_text().strip().partition(":")
    except FileNotFoundError as missing:
        raise LabError("the lab has no BMC login yet", next_step="metalswarm lab up") from missing
    return BmcLogin(user, password)


class PowerAct(StrEnum):
    """Power command of `ipmitool chassis power`."""

    ON = "on"
    OFF = "off"
    CYCLE = "cycle"
    RESET = "reset"
    SOFT = "soft"


def ipmitool(host: HostSpec, login: BmcLogin, *arguments: str) -> str:
    """Run ipmitool on a host's BMC; the password is in the environment, not in the process list.

    :raises LabError: the BMC does not answer within some seconds, or refuses.
    """
    # Without -C 3 ipmitool asks for the list of cipher suites, which ipmi_sim lacks, and waits for ten seconds.
    connection = ["-I", "lanplus", "-C", "3", "-N", "1", "-R", "2", "-H", str(host.bmc), "-p", str(host.bmc_port)]
    return output(["ipmitool", *connection, "-U", login.user, "-E", *arguments], env={"IPMI_PASSWORD": login.password})


def power(host: HostSpec, login: BmcLogin, act: PowerAct) -> None:
    ipmitool(host, login, "chassis", "power", act.value)


def power_is_on(host: HostSpec, login: BmcLogin) -> bool:
    return ipmitool(host, login, "chassis", "power", "status").strip().endswith("is on")
