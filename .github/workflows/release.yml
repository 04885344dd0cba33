name: Release

on:
  push:
    tags: ["[0-9]*", "v[0-9]*"]

permissions: {}

jobs:
  build:
    strategy:
      matrix:
        include:
          - { runner: ubuntu-24.04, target: x86_64-unknown-linux-gnu }
          - { runner: ubuntu-24.04-arm, target: aarch64-unknown-linux-gnu }
    runs-on: ${{ matrix.runner }}
    timeout-minutes: 60
    # Its glibc, 2.36, is the newest that the binaries can need.
    container: rust:1.95-bookworm
    permissions:
      contents: read
    env:
      PACKAGE: roomraft-${{ github.ref_name }}-${{ matrix.target }}
    steps:
      - uses: actions/checkout@v6
        with:
          persist-credentials: false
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
      - name: Pack
        run: |
          mkdir "$PACKAGE"
          cp target/dist/roomraft LICENSE-APACHE LICENSE-MIT "$PACKAGE"
          tar -czf "$PACKAGE.tar.gz" "$PACKAGE"
      - uses: actions/upload-artifact@v6
        with:
          name: ${{ matrix.target }}
          path: ${{ env.PACKAGE }}.tar.gz
          if-no-files-found: error

  # A job of its own, so that no dependency's build script runs with the right to write.
  attach:
    needs: build
    runs-on: ubuntu-24.04
    timeout-minutes: 10
    permissions:
      contents: write
    steps:
      - uses: actions/download-artifact@v7
        with:
          merge-multiple: true
      - name: Attach the binaries to the release, or to a new draft
        env:
          GH_TOKEN: ${{ github.token }}
          GH_REPO: ${{ github.repository }}
        run: |
          sha256sum roomraft-*.tar.gz > SHA256SUMS
          if ! gh release view "$GITHUB_REF_NAME" > /dev/null; then
            notes="$GITHUB_SERVER_URL/$GH_REPO/blob/$GITHUB_REF_NAME/src/guide/upgrades.md"
            gh release create "$GITHUB_REF_NAME" --draft --verify-tag --title "$GITHUB_REF_NAME" \
              --notes "Read the [upgrade notes]($notes) first."
          fi
          gh release upload "$GITHUB_REF_NAME" --clobber roomraft-*.tar.gz SHA256SUMS
