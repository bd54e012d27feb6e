"""Service with a replica in each pool, and a client that asks for it all the time."""

import http.client
import threading
from collections.abc import Iterator
from contextlib import contextmanager
from dataclasses import dataclass

from bench.ansible.steps import MANAGERS, Cluster
from lab.api import Lab
from lab.host import run_script
from tests.waiting import wait_for

_PORT = 8088
_PAUSE = 0.1
_CREATE = f"""\
docker service create --quiet --detach --name probe --replicas 2 --replicas-max-per-node 1 \
    --constraint node.role==worker --stop-grace-period 1s \
    --publish mode=host,published={_PORT},target={_PORT} busybox:1.37 httpd -f -p {_PORT} -h /etc
"""


@dataclass
class Requests:
    """Requests of the client.

    :ivar failed: number of those that no worker has answered.
    """

    sent: int = 0
    failed: int = 0


@contextmanager
def served(lab: Lab, cluster: Cluster) -> Iterator[Requests]:
    """Run the service, and ask for it until the block ends, as a load balancer does: any worker may answer.

    The replicas start on the first host of each pool, which a change in batches may interrupt together.
    """
    addresses = {host: str(lab.spec.machine(host).address) for host in cluster.workers}
    first = {hosts[0] for hosts in cluster.pools.values()}
    others = addresses.keys() - first
    requests, over = Requests(), threading.Event()

    def script(text: str) -> None:
        run_script(lab.spec, lab.spec.machine(MANAGERS[0]), text)

    def is_placed() -> bool:
        return {host for host, address in addresses.items() if _answers(address)} == first

    def ask() -> None:
        while not over.wait(_PAUSE):
            requests.sent += 1
            requests.failed += not any(_answers(address) for address in addresses.values())

    client = threading.Thread(target=ask, daemon=True)

    def take_tasks(availability: str) -> None:
        for host in others:
            script(f"docker node update --availability {availability} {host}")

    take_tasks("pause")
    script(_CREATE)
    try:
        wait_for("a replica answers in each pool", is_placed)
        take_tasks("active")
        client.start()
        yield requests
    finally:
        over.set()
        if client.ident:
            client.join(10)
        script("docker service rm probe")


def _answers(address: str) -> bool:
    connection = http.client.HTTPConnection(address, _PORT, timeout=1)
    try:
        connection.request("GET", "/hostname")
        return connection.getresponse().status == 200
    except OSError, http.client.HTTPException:
        return False
    finally:
        connection.close()
