name: CI

on:
  push:
    branches: [main]
  pull_request:
  workflow_call:

permissions:
  contents: read

jobs:
  check:
    runs-on: ubuntu-24.04
    timeout-minutes: 90
    container:
      image: golang:1.26-bookworm # .ci/run installs Debian's packages, as root
      options: --init # reaps the processes that tests kill
    steps:
      - uses: actions/checkout@v5
        with:
          fetch-depth: 0 # tests build the earlier releases
          persist-credentials: false
      - name: Let root use the runner's checkout
        run: git config --global --add safe.directory "$GITHUB_WORKSPACE"
      - uses: actions/cache@v4
        with:
          path: |
            /go/pkg/mod
            ~/.cache/go-build
            ~/.cache/vtop-tests
          key: ci-${{ hashFiles('**/*.sum') }}
      - uses: actions/setup-node@v4
        with:
          node-version: 22
      - run: .ci/run
      - if: failure()
        uses: actions/upload-artifact@v4
        with:
          name: logs
          path: bin/ci
