"""Failed command of a script, as the shells of Debian and of RHEL run it."""

import subprocess

import pytest

from metalswarm.host.script_trace import failed_command, traced, without_trace

LOOP = "for each in 1 2; do\n  echo $each\n  test $each = 1\ndone"
HERE = "grep -q missing <<'END'\nsome text\nEND"


@pytest.mark.parametrize("shell", [["dash"], ["bash", "--posix"]], ids=["dash", "bash"])
@pytest.mark.parametrize(
    ("script", "command", "printed"),
    [
        ("echo licensed\ntest -e /no/license\necho never", "test -e /no/license", ["licensed"]),
        ("echo one; false", "echo one; false", ["one"]),
        (f"cd /\n\n{LOOP}\necho never", "for each in 1 2; do ... done", ["1", "2"]),
        (f"true\n{HERE}\necho never", "grep -q missing <<'END' ... END", []),
        ("check() {\n  echo broken\n  return 3\n}\ncheck disk\necho never", "check disk", ["broken"]),
        ("printf 'checking... '\ntest -e /no/license\necho never", "test -e /no/license", ["checking..."]),
        ("printf one\nprintf two >&2\nfalse\necho never", "false", ["one", "two"]),
        (f"printf 0\n{LOOP}\nwhile false; do\n  :\ndone", "for each in 1 2; do ... done", ["0", "1", "2"]),
        (f"echo not done; false\n{LOOP}", "echo not done; false", ["not done"]),
        ("exec 3>&2 2>/dev/null\nexec 2>&3\nfalse\necho never", "false", []),
        ("seq 3000\nseq 3001 4000; false", "seq 3001 4000; false", [str(each) for each in range(1, 4001)]),
    ],
)
def test_the_command_that_failed_is_named(shell: list[str], script: str, command: str, printed: list[str]) -> None:
    done = subprocess.run(
        [*shell, "-e"], input=traced(script), stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True, check=False
    )
    assert done.returncode
    assert failed_command(script, done.stdout) == command
    assert without_trace(script, done.stdout) == printed


def test_a_script_that_hides_its_output_shows_its_first_line() -> None:
    assert failed_command("exec 2>/dev/null\nfalse", "") == "exec 2>/dev/null"


def test_no_command_is_blamed_if_the_journal_has_lost_the_trace() -> None:
    assert failed_command("true\nseq 9; false", "8\n9\n").startswith("an unknown line")
