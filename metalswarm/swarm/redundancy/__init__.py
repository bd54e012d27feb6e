"""The healthy replicas that services keep with the label `metalswarm.min-replicas`."""
