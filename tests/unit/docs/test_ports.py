"""Ports of a cluster in the documents, against those that its hosts connect to."""

import re
from pathlib import Path

from pykickstart.parser import KickstartParser
from pykickstart.version import makeVersion

from metalswarm.host.firewall import needed_ports
from metalswarm.settings.checking.answers import check_answers
from metalswarm.settings.sections.installation import Installer
from tests.unit.small_fleet import document, small_fleet

DOCS = Path(__file__).parents[3] / "docs"


def ports_of_a_manager(folder: Path, **manager: object) -> set[str]:
    wanted = document()
    wanted["clusters"]["blue"]["manager"] = manager or wanted["clusters"]["blue"]["manager"]
    fleet = small_fleet(folder, wanted)
    return set(needed_ports(fleet, fleet.hosts["n1"]))


def test_the_kickstart_example_opens_the_ports_of_a_cluster(tmp_path: Path) -> None:
    text = (DOCS / "bare-metal/systems.md").read_text()
    (answers,) = re.findall(r"^```\n(text\n.*?)^```", text, re.MULTILINE | re.DOTALL)
    assert list(check_answers(Installer.KICKSTART, answers, release="https://m/rocky/9/x")) == []
    (line,) = re.findall(r"^firewall .*\n", answers, re.MULTILINE)
    parser = KickstartParser(makeVersion("RHEL9"))
    parser.readKickstartFromString(line)
    opened = {port.replace(":", "/") for port in parser.handler.firewall.ports}
    assert opened >= ports_of_a_manager(tmp_path, driver="none")


def test_the_table_of_ports_is_complete(tmp_path: Path) -> None:
    table = (DOCS / "servers/requirements.md").read_text().partition("## Network")[2].partition("##")[0]
    wanted = document()
    wanted["clusters"]["blue"] |= {"floating": {"address": "10.0.0.100"}, "backup": {"volumes": {"to": ["n1", "n2"]}}}
    fleet = small_fleet(tmp_path, wanted)
    needed = set(needed_ports(fleet, fleet.hosts["n1"]))
    assert set(re.findall(r"\d+/(?:tcp|udp)|vrrp", table.lower())) >= needed > {"8477/tcp", "vrrp"}
