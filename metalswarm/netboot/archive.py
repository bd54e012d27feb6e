"""The program for the boot host as one file, which Python runs without an installation."""

from metalswarm.host.python_program import PythonProgram

BOOT_PROGRAM = PythonProgram(
    "metalswarm.netboot.server.__main__", ("host/hardware.sh", "netboot/server/*.sh", "netboot/ram/*.sh")
)
