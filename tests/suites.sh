# Sourced by tests/run: builds the test programs and runs them. They run without Cargo, which may be busy with the lints.

# The path of each suite's program, by the name of its Cargo target.
declare -A programs

# Ignored tests that check nothing by themselves: child processes of other tests, other builds, and tools to replay a failure.
not_tests='^left_out::|::serve$|::(node|writer|storage)_process$|^a_recorded_history$|::power_cuts::repeated$'

# build_suites CARGO_ARGUMENT...
build_suites() {
  local messages name program
  messages=$(cargo test --locked --no-run --message-format json-render-diagnostics "$@")
  while read -r name program; do
    programs[$name]=$program
  done < <(sed -nE 's/.*"name":"([^"]+)".*"profile":\{[^}]*"test":true\}.*"executable":"([^"]+)".*/\1 \2/p' <<<"$messages")
}

# How many tests of a suite run at once on two cores. Most of them wait for leases and timeouts.
threads_of() {
  case $1 in
    scenarios | decoders | sdk) echo 2 ;;
    cli | cluster | redis) echo 3 ;;
    adapter_contract | rooms | gateway) echo 6 ;;
    *) echo 4 ;;
  esac
}

list() { "${programs[$1]}" --list "${@:2}" | sed -n 's/: test$//p' | sort; }

# The next three functions divide a suite's tests by what they need.
plain_tests() { comm -23 <(list "$1") <(list "$1" --ignored); }
tool_tests() { runnable_ignored_tests "$1" | sed /last_release/d; }
release_tests() { runnable_ignored_tests "$1" | sed -n /last_release/p; }

runnable_ignored_tests() {
  local IFS='|' patterns=("$not_tests" "${unavailable_tests[@]}")
  list "$1" --ignored | sed -E "/${patterns[*]}/d"
}

# run_suite SUITE SELECTION...: runs the tests that these functions name, and adds a line to the report.
run_suite() {
  local suite=$1 began=$SECONDS verdict=ok selection names
  mapfile -t names < <(for selection in "${@:2}"; do "$selection" "$suite"; done)
  [ "${#names[@]}" != 0 ] || return 0
  printf '\n== %s\n' "$suite"
  timeout --foreground 60m "${programs[$suite]}" --include-ignored --exact "${names[@]}" \
    --test-threads "$(threads_of "$suite")" || verdict=FAILED
  record $((SECONDS - began)) "$verdict" "$suite: ${#names[@]} tests"
}
