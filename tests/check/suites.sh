# Finds, builds and runs the suites. Their programs run without Cargo, which may be busy with the lints.

# `cargo test` builds these too, but the feature `internals` adds assertions to them.
need_internals='["registry"]'

# The reasons of ignored tests that check nothing by themselves, or that a release check runs.
not_tests='^(a child process|another build|compares times|records the data of a release|needs a recorded history|needs the folder of a power cut)'

# For each suite, the flag that selects it in Cargo, and its build: `default` is that of `cargo test`, `full` has all features.
declare -A suite_flags=([doctests]=--doc) suite_builds=([doctests]=none)
# The name of the suite of a Cargo target, in jq.
suite_name='(if .name == "roomraft" then "unit" else .name end)'
mkdir "$work"/{programs,cargo_test}

# Every library and every test target of the workspace is a suite, so a new one cannot be forgotten.
find_suites() {
  local rows name flag build
  rows=$(cargo metadata --no-deps --format-version 1 | jq -r --argjson need_internals "$need_internals" '
    .packages[] | . as $package | .targets[] | select(.test or .kind == ["lib"]) | [
      '"$suite_name"',
      if .kind == ["lib"] then "--lib" else "--\(.kind[0])=\(.name)" end,
      if $package.name == "roomraft" and .test and (.name | IN($need_internals[]) | not)
        and (."required-features" // []) - $package.features.default == [] then "default" else "full" end
    ] | join(" ")') || return
  while read -r name flag build; do
    [ -z "${suite_flags[$name]:-}" ] || fail "two suites are named $name"
    suite_flags[$name]=$flag suite_builds[$name]=$build
  done <<<"$rows"
}

# The README's command. The suites count its failures as theirs, and do not repeat its tests on the same build.
run_cargo_test() {
  local failed suite
  # Most tests wait for leases and timeouts, so more run at once than there are cores.
  RUST_TEST_THREADS=4 CARGO_TERM_COLOR=never \
    run_part "cargo test" logged "$work/cargo_test.log" cargo test --locked --no-fail-fast
  awk -v logs="$work/cargo_test" '
    /^     Running .*-[0-9a-f]+\)$/ { suite = $NF; sub(/.*\//, "", suite); sub(/-[0-9a-f]+\)$/, "", suite) }
    /^   Doc-tests / { suite = "doctests" }
    suite { print > (logs "/" suite) }' "$work/cargo_test.log"
  mapfile -t failed < <(cd "$work/cargo_test" && grep -rlE '^error: (doc)?test failed, to rerun')
  for suite in "${failed[@]}"; do
    note_failures "$suite" "$work/cargo_test/$suite"
  done
  # A suite can repeat a failure only if it runs on the same build.
  if [ "${#failed[@]}" != 0 ] && each ran_in_cargo_test "${failed[@]}"; then rm -f "$pending/cargo test"; fi
}

ran_in_cargo_test() { [ "${suite_builds[$1]:-full}" != full ] && grep -qs '^test result: ' "$work/cargo_test/$1"; }

# build_suites SUITE...: the full build comes last, since each replaces the binary that tests start.
build_suites() {
  local build suite flags features status=0
  for build in default full; do
    mapfile -t flags < <(for suite in "$@"; do
      [ "${suite_builds[$suite]}" != "$build" ] || echo "${suite_flags[$suite]}"
    done | sort -u)
    if [ "$build" = full ]; then features=(--workspace --all-features); else features=(); fi
    if [ "${#flags[@]}" != 0 ] && ! build_targets "${flags[@]}"; then
      status=1
      # Cargo stops at the first target that does not compile.
      [ "${#flags[@]}" = 1 ] || { cargo build --locked --lib "${features[@]}" && each build_targets "${flags[@]}"; }
    fi
  done
  return "$status"
}

# build_targets FLAG...: builds them with the caller's `features`, and records their programs.
build_targets() {
  local messages name program
  messages=$(cargo test --locked --no-run --message-format json-render-diagnostics "${features[@]}" "$@") || return
  jq -r "select(.profile.test) | (.target | $suite_name) + \" \" + .executable" <<<"$messages" |
    while read -r name program; do echo "$program" >"$work/programs/$name"; done
}

# How many tests of a suite run at once on two cores.
threads_of() {
  case $1 in
    scenarios | decoders | sdk | drills) echo 2 ;;
    cli | cluster | redis) echo 3 ;;
    adapter_contract | rooms | gateway) echo 6 ;;
    *) echo 4 ;;
  esac
}

# tests_of SUITE: a line for each test, with its name and the reason why it is ignored, if it is.
tests_of() {
  local program ignored
  program=$(<"$work/programs/$1")
  mapfile -t ignored < <("$program" --list --ignored | sed -n 's/: test$//p')
  # Only a run prints the reasons. The empty name keeps a suite without ignored tests from running whole.
  { "$program" --exact "" "${ignored[@]}" && "$program" --list; } | awk '
    /^test .* \.\.\. ignored/ { name = $2; sub(/.* \.\.\. ignored(, )?/, ""); reasons[name] = $0 ? $0 : "ignored"; next }
    sub(/: test$/, "") { print $0, reasons[$0] }'
}

# due_tests SUITE: those lines, for the tests that this run has yet to run.
due_tests() {
  local tests wanted name reason
  [ -e "$work/programs/$1" ] && tests=$(tests_of "$1") && wanted=$(<"$pending/$1") || return
  # Neither `*` nor a test that was renamed since its failure is in the list. Then the whole suite runs.
  if ! grep -qvxFf <(cut -d ' ' -f 1 <<<"$tests") <<<"$wanted"; then
    tests=$(awk 'NR == FNR { wanted[$1]; next } $1 in wanted' <(echo "$wanted") - <<<"$tests")
  elif [ "${selected[$1]}" != whole ]; then
    tests=$(without_repetitions "$1" <<<"$tests")
  fi
  while read -r name reason; do
    [[ -z $name || $reason =~ $not_tests ]] || { [ -z "$reason" ] && ran_in_cargo_test "$1"; } || echo "$name $reason"
  done <<<"$tests"
}

# without_repetitions SUITE: filters those lines.
without_repetitions() {
  sed "s/^/$1 /" | grep -vEf <(sed -n 's/^[^#]/^&/p' tests/check/repetitions) | cut -d ' ' -f 2-
}

tools_of_suite() { due_tests "$1" | cut -d ' ' -f 2- | tools_in_reasons; }

run_suite() {
  if [ "$1" != doctests ]; then
    run_due_tests "$1" || return
  elif ! ran_in_cargo_test doctests; then
    # Cargo builds only the library for these, and leaves the binary alone.
    cargo test --locked --doc || return
  fi
  # Its failures in `cargo test`.
  [ ! -e "$work/failures/$1" ]
}

# The tests that need the last release come late, since it is built meanwhile. Those of `overload` measure what a node
# gets of the machine, so they come last, while no other suite runs.
run_due_tests() {
  local tests needs_release='^\S+ needs .*\brelease\b' alone status=0
  tests=$(due_tests "$1") || { echo "$1 was not built, or cannot list its tests"; note_skip; return 1; }
  alone=$(grep '^overload::' <<<"$tests")
  tests=$(grep -v '^overload::' <<<"$tests")
  with_machine --shared run_with_tools "$1" "$(grep -vE "$needs_release" <<<"$tests")" || status=1
  with_machine --shared run_with_tools "$1" "$(grep -E "$needs_release" <<<"$tests")" || status=1
  [ -z "$alone" ] || with_machine --exclusive run_with_tools "$1" "$alone" || status=1
  return "$status"
}

# with_machine MODE COMMAND...
with_machine() { { flock "$1" 5 && "${@:2}" 5>&-; } 5>"$work/machine.lock"; }

# run_with_tools SUITE LINES
run_with_tools() {
  local tests=$2 tool names status=0
  for tool in $(cut -d ' ' -f 2- <<<"$tests" | tools_in_reasons); do
    if ! provide "$tool"; then
      may_be_missing "$tool" || status=1
      tests=$(grep -viE "^\S+ needs .*\b$tool\b" <<<"$tests")
    fi
  done
  mapfile -t names < <(cut -d ' ' -f 1 <<<"$tests")
  [ -z "$tests" ] || run_tests "$1" "${names[@]}" || { note_failures "$1" "$work/$1.log"; status=1; }
  return "$status"
}

# run_tests SUITE TEST...: also checks their count, since a test can end the program early with status 0.
run_tests() {
  local status
  # Rust's test programs print times only with an unstable option.
  RUSTC_BOOTSTRAP=1 logged "$work/$1.log" timeout --foreground 60m "$(<"$work/programs/$1")" --include-ignored \
    --exact "${@:2}" --test-threads "$(threads_of "$1")" -Zunstable-options --report-time
  status=$?
  sed -nE "s/^test (\S+) .* <([0-9]+)\.[0-9]+s>$/\2 $1 \1/p" "$work/$1.log" >>"$work/test_times"
  [ "$status" = 0 ] && grep -q "^test result: ok. $(($# - 1)) passed" "$work/$1.log"
}
