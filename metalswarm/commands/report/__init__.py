"""Page that shows a stack: racks, clusters, services and its last update."""
