"""Pulumi components: which resources a host and a cluster have."""

from metalswarm.compat.modules import redirect_package
from metalswarm.workstation import refuse_windows

refuse_windows()
redirect_package(__name__)
