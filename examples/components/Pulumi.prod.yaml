# The software that the hosts install. The program has the hosts and their roles.
config:
  metalswarm:fleet:
    docker: {package: docker.io, version: "20.10.24*"}
    clusters:
      blue:
        # StackEngine has no public download. Replace these with the address and digest of your copy.
        manager:
          version: 1.0.0
          url: https://mirror.example.net/stackengine/1.0.0/stackengine
          sha256: 6d3e2b5c0f0c0e1e1a6f3c0a5b5f8d1e2c3b4a59687766554433221100ffeedd
