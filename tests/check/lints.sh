# The parts of the check that are not suites. The prefix of a function gives the kind of part, and the rest its name.

# with TOOL COMMAND...: an update that was asked for is never skipped.
with() { if provide "$1"; then "${@:2}"; else may_be_missing "$1" && [ -z "${UPDATE:-}" ]; fi; }

quick_lint_format() { each check_format --all --manifest-path=examples/window/Cargo.toml; }
check_format() { cargo fmt --check "$1"; }

quick_lint_shell() {
  with shellcheck shellcheck --external-sources --check-sourced .ci/run tests/{run,last_release,platforms} \
    tests/cluster/earlier_data/record .github/pack
}

# actionlint checks the workflows' scripts with ShellCheck.
quick_lint_workflows() { with shellcheck with actionlint actionlint .github/workflows/*.yml; }

# The examples in TypeScript need their own packages, so the suite `sdk` checks their types.
quick_lint_types() {
  with npm each check_types src/sdk/js{,/testing} src/script src/ops/page examples/{tag,shooter,physics} tests/sdk/types \
    bench/features
}
check_types() { tsc --project "$1" --typeRoots "${NODE_PATH%%:*}/@types"; }

quick_lint_eslint() {
  with npm eslint --config .config/eslint.config.cjs \
    src/sdk/js src/script tests/{sdk,scripts,cluster} examples/{tag,shooter,database,physics,typescript,ranked} \
    bench/{bytes,features,godot_peer,overload,packet_loss,ranked,rooms,state} bench/support/addresses.mjs bench/traffic/bun_relay.mjs &&
    with npm lint_page_script examples/coins.html
}
lint_page_script() {
  sed '1,/<script/s/.*//; /<\/script/,$d' "$1" |
    eslint --config .config/eslint.config.cjs --stdin --stdin-filename "${1%.html}/script.js"
}

# With UPDATE=1, the next two rewrite the files.
quick_lint_bundle() { with npm check_or_update node src/sdk/js/build.mjs; }
quick_lint_gdformat() { with gdtoolkit check_or_update gdformat src tests examples bench; }
check_or_update() { if [ -n "${UPDATE:-}" ]; then "$@"; else "$@" --check; fi; }

# gdlint reads its settings from the current folder.
quick_lint_gdlint() { with gdtoolkit env --chdir .config gdlint ../src ../tests ../examples ../bench; }

quick_lint_book() { with mdbook src/guide/book/build; }

# Examples and tests must reuse what `cargo run` has built.
quick_lint_dev_features() {
  local normal dev
  normal=$(enabled_features normal,build) && dev=$(enabled_features normal,build,dev) &&
    ! comm -23 <(echo "$normal") <(echo "$dev") | grep .
}
enabled_features() { cargo tree --locked --edges "$1" --prefix none --no-dedupe --format '{p} {f}' | sort -u; }

slow_lint_clippy() { cargo clippy --locked --workspace --all-features --all-targets --keep-going -- -D warnings; }

slow_lint_rustdoc() { RUSTDOCFLAGS="-D warnings" cargo doc --locked --no-deps --features contract; }

slow_lint_released_examples() { with history tests/last_release examples; }

# Cargo locks its target directory, and each feature needs other builds of the dependencies anyway.
check_feature() { cargo check --target-dir "$target/features" --locked --lib --no-default-features --features "$1"; }

# This also checks the feature `client` alone.
release_check_window() {
  cargo clippy --target-dir "$target/features" --locked --manifest-path examples/window/Cargo.toml -- -D warnings
}

release_check_features() { each check_feature "" raft redis gateway client cli contract; }
release_check_platforms() { tests/platforms; }

# It compares freezes, so nothing may run beside it.
release_check_short_faults() {
  with ip with nft with release cargo test --locked --workspace --all-features --test cluster machines::short_faults:: -- \
    --ignored --nocapture --test-threads 1
}

# Only an optimised build has so many rooms that their ticks are paced. Nothing may run beside it.
release_check_overload() {
  cargo build --locked --release && with node node bench/overload/run.mjs "$target/release/roomraft"
}

# The next two can begin to fail without a commit.
release_check_without_lock() { tests/without_lock; }
release_check_advisories() {
  provide cargo-deny && cargo-deny --locked --all-features check --config .config/deny.toml advisories
}
