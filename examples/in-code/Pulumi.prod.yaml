# Settings of all swarms. The program has the others.
config:
  metalswarm:fleet:
    docker: {package: docker.io, version: "20.10.24*"}
