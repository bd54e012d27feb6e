"""The drop-in of Consul's unit on the hosts."""

from metalswarm.features.oom_protection.host import PATH
from metalswarm.features.oom_protection.plan import DROP_IN


def install(ssh):
    ssh.check()
    ssh.host.files[PATH] = DROP_IN.encode()


def uninstall(ssh):
    ssh.check()
    del ssh.host.files[PATH]
