# What can begin to fail without a commit, and is therefore no part of CI.
name: Dependencies

on:
  schedule:
    - cron: "17 5 * * 1"
  workflow_dispatch:

permissions:
  contents: read

jobs:
  advisories:
    runs-on: ubuntu-24.04
    timeout-minutes: 30
    container: rust:1.100-bookworm
    steps:
      - uses: actions/checkout@v6
        with:
          persist-credentials: false
      - run: tests/run advisories

  # A game does not use our Cargo.lock, nor our version of Rust.
  newest:
    runs-on: ubuntu-24.04
    timeout-minutes: 60
    container:
      image: rust:latest
      # Reaps the processes that tests kill.
      options: --init
    steps:
      - uses: actions/checkout@v6
        with:
          persist-credentials: false
      - run: tests/without_lock
      - run: cargo update --ignore-rust-version && cargo test --no-fail-fast
        if: ${{ !cancelled() }}
