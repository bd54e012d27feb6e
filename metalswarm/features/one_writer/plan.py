"""Declaration of the wrapper of runc."""

from metalswarm.features.program_plan import OfEveryMember
from metalswarm.host.program import HostProgram
from metalswarm.script_files import read_script

PATH = "/usr/local/sbin/runc"
"""First in the PATH of systemd's services. The wrapper thus needs no restart of Docker Engine, nor a setting of it."""
SCRIPT = read_script(__package__, "runc.sh")
PROGRAM = HostProgram(files={PATH: SCRIPT}, modes={PATH: 0o755})


class OneWriter(OfEveryMember):
    name = "one_writer"
    subject = "guard of bound volumes"
    revision = PROGRAM.revision


FEATURE = OneWriter()
