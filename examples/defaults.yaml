# yaml-language-server: $schema=schema/fleet.json
# Shared by staging and production. Both stack files include it, and their own values win.
limits: {destroy: refuse, max_unavailable: 1, bmc_sessions: 32, bmc_per_subnet: 8}
deadlines: {boot: 30m, drain: 10m}
ready: {os: [debian-12], clock_skew: 2, time_sync: true, cpus: 4, memory: 16GiB, free_space: 20GiB}
docker: {package: docker.io, version: "20.10.24*", daemon: {log-driver: journald}}
