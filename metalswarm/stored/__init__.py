"""Data that outlasts a run: the stack's state, the journal of a killed update, and the data directory.

Other packages read it only through this one, which returns the data of every version in the present format.
"""
