# What CI leaves out, every night and with new seeds. Untried on GitHub.
name: search

on:
  schedule:
    - cron: "17 2 * * *"
  workflow_dispatch:

permissions:
  contents: read

jobs:
  # The tests run earlier releases too, so they need the whole history.
  search:
    runs-on: ubuntu-24.04
    container: python:3.11-bookworm
    timeout-minutes: 360
    steps:
      - uses: actions/checkout@v4
        with:
          fetch-depth: 0
      - run: git config --global --add safe.directory "$PWD"
      - run: make search
