"""The first steps of the provider process, which need none of the server's slow imports."""

from metalswarm.runtime.command.saved_state import read_ahead
from metalswarm.runtime.garbage import collect_rarely


def main() -> None:
    """Let the Pulumi CLI export the state while this process imports the server. Then serve."""
    collect_rarely()
    read_ahead()
    from metalswarm.runtime.server.main import main as serve

    serve()
