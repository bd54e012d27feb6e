module metalswarm/lab/portainer

go 1.27.0
