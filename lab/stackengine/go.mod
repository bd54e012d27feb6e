module metalswarm/lab/stackengine

go 1.27.0
