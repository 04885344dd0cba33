name: Release

on:
  push:
    tags: ["[0-9]*", "v[0-9]*"]

permissions: {}

jobs:
  build:
    strategy:
      fail-fast: false
      matrix:
        include:
          # The container's glibc, 2.36, is the newest that the binaries can need.
          - { runner: ubuntu-24.04, target: x86_64-unknown-linux-gnu, container: "rust:1.100-bookworm" }
          - { runner: ubuntu-24.04-arm, target: aarch64-unknown-linux-gnu, container: "rust:1.100-bookworm" }
          - { runner: macos-15, target: aarch64-apple-darwin, container: "" }
    runs-on: ${{ matrix.runner }}
    timeout-minutes: 60
    container: ${{ matrix.container }}
    permissions:
      contents: read
    steps:
      - uses: actions/checkout@v6
        with:
          persist-credentials: false
      - name: Install Rust
        if: ${{ !matrix.container }}
        run: rustup toolchain install 1.100 --profile minimal && rustup default 1.100
      - name: Compare the tag with the crate's version
        run: |
          id=$(cargo pkgid --locked --package roomraft)
          version=${id##*[#@]}
          if [ "${GITHUB_REF_NAME#v}" != "$version" ]; then
            echo "::error::the tag is $GITHUB_REF_NAME, but the crate's version is $version"
            exit 1
          fi
      - run: cargo build --locked --profile dist --bin roomraft
      - name: Check that the binary survives a failover
        run: target/dist/roomraft demo
      - run: .github/pack binary target/dist/roomraft "archives/roomraft-$GITHUB_REF_NAME-${{ matrix.target }}"
      - uses: actions/upload-artifact@v6
        with:
          name: ${{ matrix.target }}
          path: archives/*
          if-no-files-found: error

  clients:
    runs-on: ubuntu-24.04
    timeout-minutes: 10
    permissions:
      contents: read
    steps:
      - uses: actions/checkout@v6
        with:
          persist-credentials: false
      - uses: actions/setup-node@v6
        with:
          node-version: 26
      - run: .github/pack clients archives
      - uses: actions/upload-artifact@v6
        with:
          name: clients
          path: archives/*
          if-no-files-found: error

  # A job of its own, so that no dependency's build script runs with the right to write.
  attach:
    needs: [build, clients]
    runs-on: ubuntu-24.04
    timeout-minutes: 10
    permissions:
      contents: write
    steps:
      - uses: actions/download-artifact@v7
        with:
          merge-multiple: true
      - name: Attach the archives to the release, or to a new draft
        env:
          GH_TOKEN: ${{ github.token }}
          GH_REPO: ${{ github.repository }}
        run: |
          sha256sum roomraft-* > SHA256SUMS
          if ! gh release view "$GITHUB_REF_NAME" > /dev/null; then
            notes="$GITHUB_SERVER_URL/$GH_REPO/blob/$GITHUB_REF_NAME/src/guide/upgrades.md"
            gh release create "$GITHUB_REF_NAME" --draft --verify-tag --title "$GITHUB_REF_NAME" \
              --notes "Read the [upgrade notes]($notes) first."
          fi
          gh release upload "$GITHUB_REF_NAME" --clobber roomraft-* SHA256SUMS
