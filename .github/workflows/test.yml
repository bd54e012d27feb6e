# Tests each change of this repository. The workflows for your stacks come from `metalswarm init --ci`.
name: Test
on: [push, pull_request]
permissions:
  contents: read
concurrency:
  group: test ${{ github.ref }}
  cancel-in-progress: true
jobs:
  test:
    # A clone that deploys stacks has runners that reach real servers.
    if: vars.METALSWARM_STACKS == ''
    runs-on: ubuntu-24.04
    # Virtual servers need root on Debian 12.
    container:
      image: python:3.15-bookworm
      options: --privileged
    timeout-minutes: 60
    steps:
      - uses: actions/checkout@3d3c42e5aac5ba805825da76410c181273ba90b1 # v7.0.1
        with:
          # Tests of recent changes run first.
          fetch-depth: 0
          persist-credentials: false
      - run: .ci/run
