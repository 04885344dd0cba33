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
      # The version of tests/check/tools.sh.
      - uses: actions/setup-dotnet@v5
        with:
          dotnet-version: 10.0.401
      - name: Install Godot
        env:
          VERSION: 4.6.3-stable
          SHA512: a035258da32b77f966a5376f9fa29c30a6adde826a85ba918e1605bd1fc9823eba7d85f1dd5e748956bd2ba72827c0025ffa11bb82aec91128c407a2e723c99c
        run: |
          cd "$RUNNER_TEMP"
          name="Godot_v${VERSION}_linux.x86_64"
          curl -fsSLO "https://github.com/godotengine/godot-builds/releases/download/$VERSION/$name.zip"
          echo "$SHA512  $name.zip" | sha512sum --check
          unzip -q "$name.zip"
          install "$name" /usr/local/bin/godot
          godot --version
      - name: Cache the tools and the binaries of earlier releases
        uses: actions/cache@v5
        with:
          path: ~/.cache/roomraft
          key: tools-${{ hashFiles('tests/last_release', 'tests/public_api', 'tests/check/*', '.config/*', 'Cargo.toml') }}
          restore-keys: tools-
      - run: .ci/run
      - run: tests/public_api
        if: ${{ !cancelled() }}

  macos:
    runs-on: macos-15
    timeout-minutes: 60
    env:
      RUSTUP_TOOLCHAIN: "1.95"
    steps:
      - uses: actions/checkout@v6
        with:
          persist-credentials: false
      - run: rustup toolchain install "$RUSTUP_TOOLCHAIN" --profile minimal
      - run: cargo run --locked -- demo
      # This also builds the examples.
      - run: cargo test --locked --no-fail-fast
        if: ${{ !cancelled() }}
