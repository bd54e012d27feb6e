"""The trial of `firewall.sh`, in a directory. nft and systemd only record what they are given."""

import os
import re
import subprocess

import pytest

from metalswarm.features.firewall.files import PATH, SCRIPT

SYSTEMD = {
    "systemd-run": 'while [ "${1#--}" != "$1" ]; do shift; done; echo "$@" >timer',
    "systemctl": 'case $* in "stop "*.timer) rm -f timer ;; esac',
}
NFT = "case $1 in -f) cat >live ;; --check) cat >/dev/null ;; *delete*) : >live ;; esac"


class Scripted:
    """The installed script, with /etc and /run below `root`.

    :param enter: command that runs it in a network namespace.
    """

    def __init__(self, root, programs, enter=()):
        self.root, self._enter, self._path = root, enter, root / PATH[1:]
        for folder in (self._path.parent, root / "etc/systemd/system", root / "run", root / "bin"):
            folder.mkdir(parents=True)
        self._path.write_text(re.sub(r"(?=/(etc|run)/)", str(root), SCRIPT.text))
        for name, text in programs.items():
            (root / "bin" / name).write_text(f"#!/bin/sh\n{text}\n")
            (root / "bin" / name).chmod(0o755)
        self.call("members")

    def call(self, *arguments, stdin=""):
        return self._shell(self._path, *arguments, stdin=stdin)

    def let_time_pass(self):
        if (self.root / "timer").exists():
            self._shell("timer")

    def _shell(self, *arguments, stdin=""):
        variables = {"PATH": f"{self.root}/bin:{os.environ['PATH']}:/usr/sbin"}
        command = [*self._enter, "sh", *arguments]
        return subprocess.check_output(command, input=stdin, text=True, cwd=self.root, env=variables, timeout=60)


@pytest.mark.parametrize("before", ["", "old rules"])
def test_rules_roll_back_unless_they_are_confirmed_in_time(tmp_path, before):
    script = Scripted(tmp_path, SYSTEMD | {"nft": NFT})

    def live():
        return (tmp_path / "live").read_text().partition("\n")[0]

    if before:
        script.call("try", "120", stdin=f"{before}\n")
        assert script.call("keep") == "kept yes\n"
        script.let_time_pass()
        assert live() == before
    script.call("try", "120", stdin="new rules\n")
    assert live() == "new rules"
    script.let_time_pass()
    assert (live(), script.call("keep")) == (before, "")
