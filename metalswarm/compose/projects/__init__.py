"""Reading of a project by Docker Compose, and the images that its services build."""
