"""A raised generation of a whole pool on the real engine: hosts are taken down in waves, whatever runs at once."""

import json
import textwrap

import pytest
import yaml

from tests.engine.test_link import PARTS, SETTLING
from tests.engine.test_link import chain as chain  # the fixture

pytestmark = pytest.mark.engine

# Links of hosts without a cluster: first of the metal, last the one that makes a ready host whole.
WAVES = """
class HostReadyProvider(NextLink):
    def apply(self, props, before):
        if os.environ.get("BAD") in (props["host"], "all"):
            raise HostError("does not come up", fault=HostFault.TIMEOUT, host=props["host"], tried=["boot"],
                            seen="silence", next_step="look at its console")
        # The bad host gets its slot before the others are done, also on a busy machine.
        threading.Event().wait(3 if "BAD" in os.environ else 1.5)
        return super().apply(props, before)


class HostReady(Resource, module="probe", name="HostReady"):
    def __init__(self, name, props, opts=None):
        super().__init__(HostReadyProvider(), name, {**props, "made": None}, opts)
"""


@pytest.fixture
def pool(chain):
    inventory = {
        "defaults": {"ssh": {"user": "root"}, "bmc": {"protocol": "ipmi", "credentials": "default"}},
        "hosts": {f"w{i}": {"address": f"10.0.0.{i}", "bmc": f"10.9.0.{i}"} for i in range(1, 8)},
    }
    (chain.folder / "inventory.yaml").write_text(yaml.safe_dump(inventory))
    parts = PARTS + textwrap.dedent(WAVES)
    parts = parts.replace(
        "from metalswarm.providers.resource import HostResource",
        "import threading\n"
        "from metalswarm.errors import HostError, HostFault\nfrom metalswarm.providers.resource import HostResource",
    )
    program = SETTLING.replace("import First, Next", "import First, HostReady")
    program = program.replace('inputs["hold"] = ""', 'inputs |= {"hold": "", "assignment": "ready"}')
    program = program.replace(
        'last = Next(name, {**inputs, "parent_id": first.id})', 'HostReady(name, {**inputs, "parent_id": first.id})'
    )
    program = program.replace('        Next(name + "-last", {**inputs, "parent_id": last.id})\n', "")
    chain.environment |= {"PULUMI_CONTINUE_ON_ERROR": "true"}
    chain.write(program, modules={"parts.py": parts})
    names = [f"w{i}" for i in range(1, 8)]

    def up(generation, **kw):
        pools = {
            "web": {"purpose": "ready", "hosts": names[:5], "generation": generation, "max_unavailable": 2},
            "db": {"purpose": "ready", "hosts": names[5:], "generation": generation},
        }
        document = {"inventory": ["inventory.yaml"], "pools": pools}
        chain.config({"metalswarm:fleet": json.dumps(document)})
        return chain.up_with({name: {"incarnation": f"g{generation}", "size": 1} for name in names}, **kw)

    return up


def down_at_once(done, pool):
    """The most hosts of a pool between the end of an old incarnation and the new incarnation's last link, and how many
    came back.
    """
    down, most, back = set(), 0, []
    for entry in done:
        if entry["host"] not in pool:
            continue
        if entry.get("undo"):
            down.add(entry["host"])
            most = max(most, len(down))
        elif entry["act"] == "HostReadyProvider":
            down.discard(entry["host"])
            back.append(entry["host"])
    return most, back


def test_a_pool_is_reinstalled_in_waves_and_stops_at_the_first_that_fails(chain, pool) -> None:
    pool(1)[0].expect()
    web, db = [f"w{i}" for i in range(1, 6)], ["w6", "w7"]

    outcome, done = pool(2)
    outcome.expect()
    most, back = down_at_once(done, web)
    assert (most, sorted(back)) == (2, web), done
    assert down_at_once(done, db)[0] == 1, done

    # The first that fails stops the wave; those who wait are not touched, and the run comes to its end.
    chain.environment["BAD"] = "w2"
    outcome, done = pool(3, timeout=120)
    outcome.expect(ok=False)
    most, back = down_at_once(done, web)
    touched = {entry["host"] for entry in done} & set(web)
    assert most <= 2, done
    assert "w2" in touched
    assert touched != set(web), "the wave went on past the host that failed"
    assert "the rollout of pool web stopped at w2" in outcome.output
    assert "w2: does not come up" in outcome.output
    for waiting in set(web) - touched:
        assert f"{waiting}: stopped at HostReady" in outcome.output
    assert "Traceback" not in outcome.output

    del chain.environment["BAD"]
    outcome, done = pool(3, timeout=120)
    outcome.expect()
    most, back = down_at_once(done, web)
    assert most <= 2, done
    assert set(back) == {"w2"} | (set(web) - touched), "the next run does what is left"
    assert pool(3)[1] == []

    chain.environment["BAD"] = "all"
    touched = set()
    for _ in ("first run", "repetition"):
        outcome, done = pool(4, timeout=120)
        outcome.expect(ok=False)
        touched |= {entry["host"] for entry in done}
        assert len(touched) == 1, "a bad system reaches one host of all pools"
