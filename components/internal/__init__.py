"""Registration of the resources of a fleet, whether a stack file or components describe it. Start at `fleet.py`."""
