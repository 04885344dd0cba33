name: CI

on:
  push:
    branches: [main]
  pull_request:

permissions:
  contents: read

concurrency:
  group: ${{ github.workflow }}-${{ github.ref }}
  cancel-in-progress: ${{ github.event_name == 'pull_request' }}

jobs:
  check:
    runs-on: ubuntu-24.04
    timeout-minutes: 90
    container:
      # The check installs Debian's packages with apt-get, and a container's user is root.
      image: rust:1.95-bookworm
      # Reaps the processes that tests kill.
      options: --init
    steps:
      - uses: actions/checkout@v6
        with:
          # The check builds earlier releases from the history.
          fetch-depth: 0
          persist-credentials: false
      # Debian 12 has Node 18.
      - uses: actions/setup-node@v6
        with:
          node-version: 20
      - name: Let git read the checkout, which belongs to another user
        run: git config --global --add safe.directory "$GITHUB_WORKSPACE"
      - name: Cache the binaries of earlier releases, and cargo-semver-checks
        uses: actions/cache@v5
        with:
          path: |
            target/last-release
            target/semver-checks-*
          key: tools-${{ hashFiles('tests/last_release', 'tests/public_api') }}
      - run: .ci/run
      - run: tests/public_api
