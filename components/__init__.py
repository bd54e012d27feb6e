"""The Python API: `public/` has the four components, `swarm.py` a whole cluster, and `program.py` runs a stack file.

`internal/` decides which resources a host and a cluster have.
"""

from metalswarm.local.workstation import refuse_windows

refuse_windows()
