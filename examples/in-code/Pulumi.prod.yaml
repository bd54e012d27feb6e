# Settings of all swarms. The program has the others.
config:
  metalswarm:fleet:
    docker: {package: docker.io, version: "20.10.24*"}
    consul:
      version: 1.22.7
      url: https://releases.hashicorp.com/consul/1.22.7/consul_1.22.7_linux_amd64.zip
      sha256: fe25cecd8dd3552a8e5b0941cde1d79bb6004eac384aa45679dd1398f947201d
