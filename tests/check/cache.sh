# Keeps built releases and downloaded tools in the user's cache directory, for all clones.

cache="${XDG_CACHE_HOME:-$HOME/.cache}/roomraft/$(uname -m)"

# Shortens its input to a part of an entry's name.
digest() { sha256sum | cut -c 1-12; }

# cached NAME COMMAND...: prints the directory of an entry. If that is missing or incomplete, the command fills it first,
# and gets it as its last argument. NAME must include all that the content depends on.
#
# Entries are made in place, because Python's and conda's environments cannot be moved. The list of an entry's files is
# written last, and marks it as complete.
cached() (
  entry=$cache/$1
  mkdir -p "$cache" && exec 9>"$entry.lock" && flock 9 || exit
  if ! is_complete "$entry"; then
    rm -rf "$entry.files" "$entry" && mkdir "$entry" && "${@:2}" "$entry" >&2 9>&- &&
      files_of "$entry" >"$entry.new" && mv "$entry.new" "$entry.files" || exit
  fi
  echo "$entry"
)

files_of() { find "$1" ! -type d -printf '%p %s\n' | LC_ALL=C sort; }

# A tool may add files to its entry.
is_complete() { [ -s "$1.files" ] && [ -z "$(files_of "$1" 2>/dev/null | LC_ALL=C comm -13 - "$1.files")" ]; }

# Each use of an entry rewrites its lock file.
remove_unused_entries() {
  local lock
  find "$cache" -maxdepth 1 -name '*.lock' -mtime +60 2>/dev/null | while read -r lock; do
    rm -rf "${lock%.lock}"{.files,.new,,.lock}
  done
}
