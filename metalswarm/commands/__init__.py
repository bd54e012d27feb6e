"""What the commands do, one package for each subject. `metalswarm.cli` has their options and output."""
