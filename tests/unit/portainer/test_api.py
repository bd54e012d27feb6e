"""Client of Portainer's API, against the simulated server and agent of lab/portainer."""

import socket
import ssl
import subprocess
from contextlib import contextmanager

import httpx
import pytest

from lab.mirror import ensure_program
from metalswarm.errors import ClusterError
from metalswarm.portainer.api import Environment, PortainerApi, PortainerRefused
from metalswarm.portainer.registration import is_registered
from metalswarm.wait import Pending, Run, wait_until

PASSWORD = "correct horse battery"


@pytest.fixture(scope="module")
def program():
    return str(ensure_program("portainer"))


@contextmanager
def running(program, *options, agent=False):
    """Run the program until the end of the block, and yield its address."""
    with socket.socket() as free:
        free.bind(("127.0.0.1", 0))
        host, port = free.getsockname()
    address = f"{host}:{port}"
    command = [program, *(["--agent"] if agent else ["--bind-https", address]), *options]

    def listens():
        with socket.socket() as client:
            return client.connect_ex((host, port)) == 0 or Pending("connection refused")

    with subprocess.Popen(command, env={"AGENT_ADDR": address}) as process:
        try:
            wait_until(f"{address} listens", listens, deadline=Run().deadline(20), interval=0.05)
            yield address
        finally:
            process.terminate()


@contextmanager
def portainer(program, data, *options, password=PASSWORD):
    """Run a server with the data of a folder, and yield a client of its API."""
    file = data.with_suffix(".password")
    file.write_text(f"{password}\n")
    tls = ssl.create_default_context()
    tls.check_hostname, tls.verify_mode = False, ssl.CERT_NONE
    with (
        running(program, "--data", str(data), "--admin-password-file", str(file), *options) as address,
        httpx.Client(base_url=f"https://{address}", verify=tls) as client,
    ):
        yield PortainerApi("n1", client)


def test_a_server_keeps_its_first_password(program, tmp_path):
    with portainer(program, tmp_path / "data") as api:
        assert api.login(PASSWORD)
    with portainer(program, tmp_path / "data", password="another long one") as api:
        assert not api.login("another long one")
        assert api.login(PASSWORD)


def test_the_password_changes_with_the_old_one(program, tmp_path):
    with portainer(program, tmp_path / "data") as api:
        api.login(PASSWORD)
        api.change_password(PASSWORD, "another long one")
        assert not api.login(PASSWORD)
        assert api.login("another long one")


def test_the_swarm_is_added_with_its_agents(program, tmp_path):
    with portainer(program, tmp_path / "data") as api, running(program, agent=True) as agents:
        assert api.version()
        api.login(PASSWORD)
        assert api.environments() == ()
        api.add_environment("blue", f"tcp://{agents}")
        assert api.environments() == (Environment("blue", f"tcp://{agents}"),)
        with pytest.raises(PortainerRefused, match="Portainer refused a request") as error:
            api.add_environment("blue", f"tcp://{agents}")
    assert (error.value.status, error.value.seen) == (409, "409: Name is not unique")


def test_a_server_with_new_data_cannot_use_the_agents_of_the_old_one(program, tmp_path):
    with running(program, agent=True) as agents:
        with portainer(program, tmp_path / "old") as api:
            api.login(PASSWORD)
            api.add_environment("blue", f"tcp://{agents}")
        with portainer(program, tmp_path / "new") as api:
            api.login(PASSWORD)
            with pytest.raises(PortainerRefused) as error:
                api.add_environment("blue", f"tcp://{agents}")
    assert "already paired" in error.value.seen


def test_a_licence_key_is_entered_once_the_administrator_is_logged_in(program, tmp_path):
    with portainer(program, tmp_path / "data", "--business") as api:
        with pytest.raises(PortainerRefused) as error:
            api.add_licence("3-key")
        assert error.value.status == 401
        api.login(PASSWORD)
        api.add_licence("3-key")
        assert api.licences() == {"3-key"}


def test_an_environment_is_known_by_the_address_of_its_agents():
    agents = "tcp://tasks.agent:9001"
    assert is_registered([Environment("primary", agents)], "blue")
    assert not is_registered([Environment("green", "tcp://10.0.0.9:2475")], "blue")
    with pytest.raises(ClusterError, match="another environment with the name blue"):
        is_registered([Environment("blue", "tcp://10.0.0.9:2475")], "blue")
