# What CI leaves out, every night and with new seeds. Untried on GitHub.
name: search

on:
  schedule:
    - cron: "17 2 * * *"
  workflow_dispatch:

permissions:
  contents: read

jobs:
  # Each target of `make search` has a job, and so its own limit of six hours. The tests run earlier releases too, so they
  # need the whole history.
  search:
    strategy:
      fail-fast: false
      matrix:
        target: [test-all, pythons, properties, lives, model, sim-long, wire-long, types-long, faults]
    env:
      SHARDKV_REQUIRE_NAMESPACES: "1"
    runs-on: ubuntu-24.04
    container:
      image: python:3.14-bookworm
      options: --privileged  # The tests of partitions make network namespaces.
    timeout-minutes: 360
    steps:
      - uses: actions/checkout@v6
        with:
          fetch-depth: 0
      - run: git config --global --add safe.directory "$PWD"
      - uses: actions/setup-node@v6
        with:
          node-version: "26"
      - run: apt-get update && apt-get install -y iproute2
      - run: make namespaces ${{ matrix.target }}
