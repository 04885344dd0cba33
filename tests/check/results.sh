# Times the parts of the check, reports them, and remembers which have yet to pass.

# A file for each part that has yet to pass. It names the failed tests, or has the line `*` for the whole part.
pending="$target/check/pending"
mkdir -p "$pending" "$work/failures" || exit
touch "$work"/{times,test_times}

# Two runs would change each other's pending tests, and replace the binary that tests start.
lock_target() {
  exec 8>"$target/check/lock" || exit
  flock --nonblock 8 || { echo "Waiting for another tests/run in $target" && flock 8; }
}

mark_pending() { echo '*' >"$pending/$1"; }
is_pending() { [ -e "$pending/$1" ]; }

# note_failures PART LOG: takes the failed tests from a test program's output. A program that crashed names none.
note_failures() {
  local names
  names=$(awk '/^failures:$/ { names = "" } /^    [^ ]+$/ { names = names $1 "\n" }
    /^test result: FAILED/ { failed = names } /^(running|test result: ok)/ { failed = "" } END { printf "%s", failed }' "$2")
  echo "${names:-*}" | tee -a "$pending/$1" >>"$work/failures/$1"
}

# logged FILE COMMAND...: also writes its output to the file. Unlike tee, it does not wait for orphaned child processes.
logged() {
  : >"$1"
  (
    process=$BASHPID
    tail --follow --lines +1 --sleep-interval 0.05 --pid "$process" "$1" &
    exec "${@:2}" >>"$1" 2>&1
  ) | cat
}

# A part that has skipped something stays pending as it was, also if the run passes.
note_skip() { touch "$work/$current_part.skips"; }

# timed NAME COMMAND...: runs it in a subshell, and adds a line to the report. Its children do not inherit the run's lock.
timed() (
  printf '\n== %s\n' "$1"
  TIMEFORMAT='%0R %0U %0S' verdict=FAILED current_part=$1
  { time { ("${@:2}") 2>&3 3>&- 8>&- && verdict=ok; }; } 3>&2 2>"$work/$1.time"
  [[ $verdict != ok || ! -e $work/$1.skips ]] || verdict=skips
  read -r elapsed user system < <(tail -1 "$work/$1.time")
  printf '%5d s %5d CPU s  %-6s  %s\n' "$elapsed" $((user + system)) "$verdict" "$1" | tee -a "$work/times"
  [ "$verdict" = ok ]
)

# run_part NAME COMMAND...
run_part() {
  if timed "$@"; then
    rm -f "$pending/$1"
  elif [ -s "$work/failures/$1" ] && [ ! -e "$work/$1.skips" ]; then
    sort -u "$work/failures/$1" >"$pending/$1"
  fi
}

# report PART...: fails unless each of them has run and passed.
report() {
  local part failures
  printf '\n== The slowest tests, without those of cargo test\n'
  sort -rn "$work/test_times" | awk 'NR <= 20 { printf "%5d s  %s: %s\n", $1, $2, $3 }'
  printf '\n== Times\n'
  sort -rn "$work/times"
  report_missing_tools
  failures=$(
    sed -n 's/.* FAILED  /- /p' "$work/times"
    for part in "$@"; do
      grep -qE " (ok|skips) +$part$" "$work/times" || echo "- $part"
      [ ! -e "$work/failures/$part" ] || sed -n "/^\*$/!s/^/- $part: /p" "$work/failures/$part"
    done
  )
  if [ -n "$failures" ]; then
    printf '\nFailed after %d s:\n%s\nRun these again with: tests/run failed\n' "$SECONDS" "$(sort -u <<<"$failures")"
    return 1
  fi
  printf '\nPassed in %d s.\n' "$SECONDS"
}

# each FUNCTION ARGUMENT...: calls it with each argument, also after a failure.
each() {
  local argument status=0
  for argument in "${@:2}"; do
    "$1" "$argument" || status=1
  done
  return "$status"
}
