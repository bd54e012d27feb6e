"""The runner of host scripts, with a real shell."""

import subprocess
from dataclasses import dataclass
from types import SimpleNamespace

import pytest

from metalswarm.errors import HostError
from metalswarm.host.script import HostScript, revision_of
from metalswarm.ssh.session import Completed, Ssh


@dataclass(frozen=True)
class Disk:
    size: int
    label: str = ""
    mounted: bool = False
    user: tuple[str, ...] = ()


class Shell:
    access, _sudo, checked = SimpleNamespace(host="n1"), False, Ssh.checked

    def run(self, argv, *, stdin, timeout, check):
        done = subprocess.run(argv, input=stdin, capture_output=True, text=True, timeout=timeout, check=check)
        return Completed(done.returncode, done.stdout, done.stderr)

    def script(self, text, *arguments, **named):
        return self.run(["sh", "-euc", text, "sh", *arguments], **named)


def failure(text, **named):
    with pytest.raises(HostError) as raised:
        HostScript("disk.sh", text, **named).ask(Shell(), Disk, "observe")
    return str(raised.value)


def test_the_output_becomes_typed_fields():
    script = HostScript("disk.sh", 'echo size 7; echo "label $1"; echo mounted yes; sed "s/^/user /"')
    assert script.ask(Shell(), Disk, "a $(b) c", stdin="db\n\nweb\n") == Disk(7, "a $(b) c", True, ("db", "web"))


@pytest.mark.parametrize(
    ("text", "said"),
    [
        ("echo size 7; echo mountde yes", "unknown line 'mountde yes'"),
        ("echo size 7; echo mounted maybe", "instead of yes or no"),
        ("echo size 7; echo size 8", "2 lines for size"),
        ("echo size large", "'large'"),
        (":", "incomplete"),
    ],
)
def test_an_unexpected_answer_is_an_error_and_not_a_default(text, said):
    error = failure(text)
    assert "n1: disk.sh observe gave an unexpected answer" in error
    assert said in error


def test_an_error_has_no_password_and_no_escape_codes():
    error = failure(r"printf '\033[2Kcannot open https://me:secret@example.net/\n' >&2; exit 3")
    assert error == "n1: disk.sh observe failed with exit status 3\n  last seen: cannot open https://example.net/"


def test_a_full_disk_is_named_with_its_cure():
    assert "next:" in failure("echo 'No space left on device' >&2; exit 1")


def test_a_missing_script_is_cured_by_an_update(tmp_path):
    assert "next: run `pulumi up --refresh`" in failure("", installed=str(tmp_path / "disk.sh"))


def test_text_that_moves_to_another_file_is_a_new_revision():
    assert revision_of("a", "bc") != revision_of("ab", "c")
