"""A stack on fake metal reaches no other machine, also with a client that nothing has replaced."""

from tests.engine.fakemetal.stack import create_stack

PROGRAM = "import dialling\ndialling.Bmc(dialling.Provider(), 'bmc', {})\n"
# Connecting a UDP socket sends nothing, so this test has no traffic without the guard either.
PROVIDER = """\
import socket
import pulumi.dynamic

class Bmc(pulumi.dynamic.Resource):
    pass

class Provider(pulumi.dynamic.ResourceProvider):
    def create(self, props):
        with socket.socket(type=socket.SOCK_DGRAM) as udp:
            udp.connect(("127.0.0.1", 623))
            udp.connect(("10.9.0.5", 623))
        return pulumi.dynamic.CreateResult("bmc", {})
"""


def test_a_provider_on_fake_metal_can_dial_only_this_machine(tmp_path, pulumi_bin):
    stack = create_stack(tmp_path / "project", pulumi_bin)
    stack.write(PROGRAM, modules={"dialling.py": PROVIDER})
    assert "a real client has dialled 10.9.0.5" in stack.up().expect(ok=False).output
