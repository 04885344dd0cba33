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
      image: rust:1.100-bookworm
      # Reaps the processes that tests kill.
      options: --init
    steps:
      - uses: actions/checkout@v6
        with:
          # The check builds the last release from the history.
          fetch-depth: 0
          persist-credentials: false
      - uses: ./.github/actions/tools
      - name: Restore the tools and the binaries of the last release
        id: cache
        uses: actions/cache/restore@v5
        with:
          path: ~/.cache/roomraft
          key: tools-${{ hashFiles('tests/last_release', 'tests/check/*', '.config/*', 'Cargo.toml') }}
          restore-keys: tools-
      - run: .ci/run
      - name: Save them, also after a failure
        if: ${{ !cancelled() && steps.cache.outputs.cache-hit != 'true' }}
        uses: actions/cache/save@v5
        with:
          path: ~/.cache/roomraft
          key: ${{ steps.cache.outputs.cache-primary-key }}

  macos:
    runs-on: macos-15
    timeout-minutes: 60
    env:
      RUSTUP_TOOLCHAIN: "1.100"
    steps:
      - uses: actions/checkout@v6
        with:
          persist-credentials: false
      - run: rustup toolchain install "$RUSTUP_TOOLCHAIN" --profile minimal
      - run: cargo run --locked -- demo
      # This also builds the examples.
      - run: cargo test --locked --no-fail-fast
        if: ${{ !cancelled() }}
