"""Logic of the commands, one package for each subject. `metalswarm.cli` has their options and output."""
