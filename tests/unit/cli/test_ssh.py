"""`metalswarm ssh` as a person types it, against a real sshd."""

import hashlib
import json
import os
import pty
import signal
import socket
import subprocess
import sys
import textwrap
import time
from collections.abc import Callable
from pathlib import Path

import pytest
import yaml

from metalswarm.settings.codec import pack
from tests.unit.small_fleet import document, small_fleet, write_inventory
from tests.unit.ssh.loopback_sshd import Sshd, make_key
from tests.waiting import wait_for

pytestmark = pytest.mark.root

Start = Callable[..., "subprocess.Popen[bytes]"]


def settings_of(server: Sshd, **ssh: object) -> dict[str, object]:
    login = {"user": "root", "port": server.port, "key": "test", **ssh}
    return {"address": server.address, "ssh": login, "host_key": server.host_key}


@pytest.fixture
def start(own: Sshd, tmp_path: Path) -> Start:
    """Start `metalswarm ssh` in a project whose Pulumi CLI answers from files."""
    root = tmp_path / "checkout"
    root.mkdir()
    (root / "Pulumi.yaml").write_text("name: shop\n")
    fleet = small_fleet(root, n1=settings_of(own))
    applied = {"type": "pulumi-python:dynamic/metalswarm:FleetPlan", "inputs": {"settings": pack(fleet)}}
    (tmp_path / "state").write_text(json.dumps({"deployment": {"resources": [applied]}}))
    config = {"metalswarm:fleet": json.dumps(document()), "metalswarm:ssh-test": (own.folder / "login").read_text()}
    (tmp_path / "config").write_text(json.dumps({key: {"value": value} for key, value in config.items()}))
    cli = tmp_path / "bin" / "pulumi"
    cli.parent.mkdir()
    cli.write_text(
        textwrap.dedent(
            f"""\
            #!/bin/sh
            case "$1 $2" in
              "stack --show-name") echo prod ;;
              "stack export") cat {tmp_path}/state ;;
              config*) cat {tmp_path}/config ;;
            esac
            """
        )
    )
    cli.chmod(0o755)

    def begin(*arguments: str, **kw: object) -> subprocess.Popen[bytes]:
        options = {"stdin": subprocess.DEVNULL, "stdout": subprocess.PIPE, "stderr": subprocess.PIPE, **kw}
        return subprocess.Popen(
            [sys.executable, "-m", "metalswarm.cli.main", "ssh", *arguments],
            cwd=root,
            env={**os.environ, "PATH": f"{cli.parent}:{os.environ['PATH']}", "TMPDIR": str(tmp_path)},
            **options,  # type: ignore[call-overload]
        )

    return begin


def answer(process: subprocess.Popen[bytes], typed: bytes | None = None) -> tuple[int, str, str]:
    out, err = process.communicate(typed, timeout=60)
    return process.returncode, out.decode(), err.decode()


def test_one_quoted_argument_and_several_words_run_the_same_command(start: Start) -> None:
    assert answer(start("n1", "id -u; echo no >&2; exit 3")) == (3, "0\n", "no\n")
    assert answer(start("n1", "ls", "-d", "/etc", "&&", "echo", "yes")) == (0, "/etc\nyes\n", "")


def test_standard_input_reaches_the_command(start: Start) -> None:
    typed = b"a\0b\n" * 99_999
    done = answer(start("n1", "sha256sum", stdin=subprocess.PIPE), typed)
    assert done == (0, f"{hashlib.sha256(typed).hexdigest()}  -\n", "")


def test_output_appears_while_the_command_runs_and_ctrl_c_ends_the_command(start: Start, tmp_path: Path) -> None:
    process = start("n1", f"echo $$ > {tmp_path}/pid; echo begun; sleep 300", start_new_session=True)
    assert process.stdout
    assert process.stdout.readline() == b"begun\n"
    remote = int((tmp_path / "pid").read_text())
    os.killpg(process.pid, signal.SIGINT)
    assert process.wait(timeout=30) == 130
    wait_for("the command on the host has ended", lambda: not Path(f"/proc/{remote}").exists())


def test_the_key_is_only_in_an_agent_that_ends_with_the_command(start: Start, own: Sshd, tmp_path: Path) -> None:
    process = start("n1", "echo begun; read -r _", stdin=subprocess.PIPE)
    assert process.stdout
    process.stdout.readline()
    (config,) = tmp_path.glob("metalswarm-*/config")
    agent = Path(config.read_text().partition('IdentityAgent "')[2].partition('"')[0])
    assert agent.is_socket()
    lines = (own.folder / "login").read_text().splitlines()[1:-1]
    written = b"".join(path.read_bytes() for path in config.parent.iterdir())
    shown = subprocess.run(["ps", "axewwo", "args"], capture_output=True, check=True).stdout
    assert not [line for line in lines[1:] if line.encode() in written + shown]
    process.kill()
    wait_for("the agent has ended", lambda: not agent.exists())


def test_a_port_is_forwarded_until_ctrl_c(start: Start, own: Sshd, tmp_path: Path) -> None:
    far = Sshd.make(tmp_path / "far", address="::1")
    (far.folder / "authorized_keys").write_text((own.folder / "login.pub").read_text())
    far.start()
    write_inventory(tmp_path / "checkout", n2=settings_of(far))
    try:
        with socket.create_server(("::1", 0), family=socket.AF_INET6) as service:
            port = service.getsockname()[1]
            process = start("--forward", str(port), "n2")
            wait_for("the port is forwarded", lambda: _is_open(port))
            process.send_signal(signal.SIGINT)
            assert process.wait(timeout=30) == 130
            assert not _is_open(port)
    finally:
        far.stop()


def _is_open(port: int) -> bool:
    try:
        socket.create_connection(("127.0.0.1", port), timeout=1).close()
    except OSError:
        return False
    return True


def test_a_shell_opens_in_a_terminal(start: Start) -> None:
    ours, theirs = pty.openpty()
    process = start("n1", stdin=theirs, stdout=theirs, stderr=theirs, start_new_session=True)
    os.write(ours, b"tty; echo $((6 * 7)); exit 5\n")
    assert process.wait(timeout=60) == 5
    shown = os.read(ours, 100_000).decode()
    assert "/dev/pts/" in shown
    assert "\n42\r\n" in shown


def test_a_host_behind_a_jump_host(start: Start, own: Sshd, sshd: Sshd, tmp_path: Path) -> None:
    (sshd.folder / "authorized_keys").write_text((own.folder / "login.pub").read_text())
    write_inventory(tmp_path / "checkout", n1=settings_of(own, jump="bastion"))
    jump = {"address": sshd.address, "port": sshd.port, "user": "root", "key": "test", "host_key": sshd.host_key}
    with (tmp_path / "checkout" / "inventory.yaml").open("a") as inventory:
        inventory.write(yaml.safe_dump({"jumps": {"bastion": jump}}))
    before = sshd.connections()
    assert answer(start("n1", "echo through")) == (0, "through\n", "")
    assert sshd.connections() > before


def test_another_host_key_is_refused_with_both_fingerprints(start: Start, own: Sshd, tmp_path: Path) -> None:
    write_inventory(tmp_path / "checkout", n1={**settings_of(own), "host_key": make_key(tmp_path / "other")})
    code, out, err = answer(start("n1", "true"))
    assert (code, out) == (1, "")
    assert "n1: host key differs" in err
    assert err.count("SHA256:") == 2


def test_invalid_settings_files_do_not_keep_an_operator_from_a_host(start: Start, tmp_path: Path) -> None:
    (tmp_path / "checkout" / "inventory.yaml").write_text("hosts: [")
    code, out, err = answer(start("n1", "echo here"))
    assert (code, out) == (0, "here\n")
    assert "the configuration of the last update is used, because of inventory.yaml: line 1" in err


def test_an_option_behind_the_host_and_an_unknown_host_are_refused(start: Start) -> None:
    began = time.monotonic()
    code, _, err = answer(start("n1", "--stack", "prod"))
    assert code == 2
    assert "options come before the host" in err
    code, _, err = answer(start("n9", "true"))
    assert code == 2
    assert "HOST = n9: no such host in the inventory; allowed: n1, n2" in err
    assert time.monotonic() - began < 60
