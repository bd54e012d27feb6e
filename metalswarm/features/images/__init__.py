"""The feature `docker.keep_images`: daily removal of old images, by a timer on each host."""
