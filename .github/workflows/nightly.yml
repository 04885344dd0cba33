# The whole check with nothing left out: see tests/README.md.
name: Nightly

on:
  schedule:
    - cron: "43 2 * * *"
  workflow_dispatch:

permissions:
  contents: read

jobs:
  release:
    runs-on: ubuntu-24.04
    timeout-minutes: 240
    container:
      image: rust:1.100-bookworm
      # No test may be skipped here, and some create network namespaces.
      options: --init --privileged
    steps:
      - uses: actions/checkout@v6
        with:
          # The check builds the last release from the history.
          fetch-depth: 0
          persist-credentials: false
      - uses: ./.github/actions/tools
      - name: Allow user namespaces, which Ubuntu restricts
        run: echo 0 > /proc/sys/kernel/apparmor_restrict_unprivileged_userns
      # For actionlint.
      - uses: mamba-org/setup-micromamba@v2
        with:
          init-shell: none
      - name: Restore the tools and the binaries of the last release
        id: cache
        uses: actions/cache/restore@v5
        with:
          path: ~/.cache/roomraft
          key: nightly-${{ hashFiles('tests/last_release', 'tests/check/*', '.config/*', 'Cargo.toml') }}
          restore-keys: nightly-
      - run: tests/run release
      - name: Save them, also after a failure
        if: ${{ !cancelled() && steps.cache.outputs.cache-hit != 'true' }}
        uses: actions/cache/save@v5
        with:
          path: ~/.cache/roomraft
          key: ${{ steps.cache.outputs.cache-primary-key }}
