"""Checks of answer files and cloud-config."""

from typing import Any

import pytest

from metalswarm.settings.checking.answers import check_answers, check_cloud_config
from metalswarm.settings.sections.installation import Installer

KICKSTART = """\
text
reboot
rootpw --lock
sshkey --username={{ user }} "{{ ssh_key }}"
ignoredisk --only-use={{ disk }}
clearpart --all --drives={{ disk }}
autopart
%packages
@core
%end
%post
{{ report }}
%end
"""
PRESEED = """\
# Debian
d-i partman-auto/disk string {{ disk }}
d-i preseed/late_command string \\
  in-target sh -c "{{ report }}"
"""


@pytest.mark.parametrize(
    ("installer", "text", "release", "problems"),
    [
        (Installer.KICKSTART, KICKSTART, "https://m/rocky/9/BaseOS/x86_64/os", []),
        (Installer.KICKSTART, "timesource --ntp-server=a\n" + KICKSTART, "https://m/rocky/9/x", []),
        (Installer.KICKSTART, "timesource --ntp-server=a\n" + KICKSTART, "https://m/rocky/8.10/x", ["timesource"]),
        (Installer.KICKSTART, KICKSTART.replace("autopart", "autoparts"), "", ["autoparts"]),
        (Installer.KICKSTART, KICKSTART.replace("{{ report }}", "true"), "", ["never reports its end"]),
        (Installer.KICKSTART, KICKSTART.replace("disk }}", "disc }}"), "", ["'disc' is undefined; allowed in double"]),
        (Installer.KICKSTART, "%include /tmp/disks\n" + KICKSTART, "http://10.0.0.1/centos/8-stream/os", []),
        (Installer.KICKSTART, KICKSTART + "# {{ name + 1 }}", "", ["allowed in double braces"]),
        (Installer.KICKSTART, KICKSTART + "# {{ mac | upper }}", "", ["known only when the server boots"]),
        (Installer.PRESEED, PRESEED, "", []),
        (Installer.PRESEED, PRESEED.replace("string {{", "strings {{"), "", ["is no answer"]),
        (Installer.AUTOINSTALL, "autoinstall: [\n# {{ report }}", "", ["is not YAML"]),
        (Installer.AUTOINSTALL, "autoinstall: {version: 1, late-commands: ['{{ report }}']}", "", []),
        (Installer.AUTOINSTALL, "autoinstall: {version: 1, snap: []}\n# {{ report }}", "", ["snap is no key"]),
        (Installer.AUTOINSTALL, "identity: {}\n# {{ report }}", "", ["has no autoinstall"]),
    ],
)
def test_answer_files(installer: Installer, text: str, release: str, problems: list[str]) -> None:
    found = [what for _, what in check_answers(installer, text, release=release)]
    assert len(found) == len(problems), found
    assert all(part in what for part, what in zip(problems, found, strict=True)), found


@pytest.mark.parametrize(
    ("content", "problems"),
    [
        (
            {
                "runcmd": ["true"],
                "users": ["default", {"name": "anna", "sudo": False, "primary-group": "ops"}],
                "x-own": 1,
                "ca-certs": {},
            },
            [],
        ),
        ({"runcmds": []}, ["runcmds"]),
        ({"hostname": "a"}, ["hostname"]),
        ({"packages": "chrony", "users": "default"}, ["users", "packages"]),
        ({"users": [{"name": "anna"}, {"name": "bob", "ssh_authorised_keys": []}]}, ["users[1].ssh_authorised_keys"]),
        ({"write_files": [{"path": "/etc/motd", "contents": "hi"}]}, ["write_files[0].contents"]),
    ],
)
def test_cloud_config(content: dict[str, Any], problems: list[str]) -> None:
    assert [key for key, _, _ in check_cloud_config(content)] == problems
