"""The feature `tuning`: kernel settings of a profile. The state stores them as the hook `tuning`."""
