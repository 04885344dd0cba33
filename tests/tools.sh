# Sourced by tests/run: installs the programs that checks need, and records what cannot run without them.

# What is left out and how to get it, and patterns of the ignored tests that this concerns.
left_out=()
unavailable_tests=()

as_root() { if [ "$(id -u)" = 0 ]; then "$@"; else sudo -n "$@"; fi; }

can_install() {
  [ -n "${package_lists_updated:-}" ] && return
  command -v apt-get >/dev/null && as_root true 2>/dev/null && as_root apt-get update -qq && package_lists_updated=yes
}

install() {
  can_install && as_root env DEBIAN_FRONTEND=noninteractive apt-get install -y -qq --no-install-recommends "$@"
}

# For a package whose installation would start a service.
unpack() {
  can_install && mkdir -p "$target/$1" &&
    (cd "$target/$1" && apt-get download -qq "$1" && dpkg-deb --extract "$1"_*.deb . && rm "$1"_*.deb)
}

has() { command -v "$1" >/dev/null; }

# Debian's ESLint is too old for private class members.
eslint="$target/eslint/node_modules/.bin/eslint"
gdtoolkit="$target/gdtoolkit/bin"

# install_from_npm PACKAGE VERSION
install_from_npm() {
  { has npm || install npm; } && npm install --prefix "$target/$1" --no-audit --no-fund --ignore-scripts "$1@$2"
}

# Debian has no .NET SDK.
install_dotnet() {
  has micromamba && micromamba create -y -q -p "$target/dotnet" -c conda-forge dotnet-sdk
}

install_mdbook() {
  { has micromamba && micromamba create -y -q -p "$target/mdbook" -c conda-forge mdbook; } ||
    cargo install --locked --root "$target/mdbook" mdbook
}

# Debian has Godot 4 only from forky on, and conda-forge has none. This unpacks it with forky's libraries, by a package
# database of its own, and writes a script that starts it with them.
unpack_godot() (
  can_install || return
  mirror=$(apt-get indextargets --format '$(REPO_URI)' 'Label: Debian' | head -1)
  rm -rf "$target/godot" && mkdir -p "$target"/godot/{bin,apt/lists/partial} && cd "$target/godot/apt" || return
  echo "deb [signed-by=/usr/share/keyrings/debian-archive-keyring.gpg target=Packages] $mirror forky main" >sources.list
  forky() {
    apt-get -qq -o Dir::Etc::SourceList="$PWD/sources.list" -o Dir::Etc::SourceParts=- -o Dir::Cache="$PWD" \
      -o Dir::State::Lists="$PWD/lists" -o Dir::State::Status=/dev/null -o APT::Sandbox::User="$(id -un)" "$@"
  }
  forky update || return
  # Headless Godot loads no graphics drivers, which are a third of the download.
  forky --simulate --no-install-recommends install godot | awk '/^Inst/ && $2 !~ /mesa|llvm|z3/ { print $2 }' >packages
  mapfile -t packages <packages
  forky download "${packages[@]}" && printf '%s\n' *.deb | xargs -P2 -I{} dpkg-deb --extract {} .. || return
  cd .. && rm -r apt
  libraries=$(dirname "$PWD"/usr/lib/*/libc.so.6)
  printf '#!/bin/sh\nexec "%s" --library-path "%s" "%s" "$@"\n' \
    "$libraries"/ld-linux*.so.? "$libraries:$libraries/pulseaudio" "$PWD/usr/bin/godot" >bin/godot
  chmod +x bin/godot && has_godot
)

has_godot() { [[ $(godot --version 2>/dev/null) =~ ^4\.([6-9]|[1-9][0-9]) ]]; }

install_gdtoolkit() {
  { python3 -c 'import ensurepip' 2>/dev/null || install python3-venv; } && python3 -m venv "$target/gdtoolkit" &&
    "$target/gdtoolkit/bin/pip" install --quiet --no-compile gdtoolkit==4.5.0
}

# leave_out WHAT REMEDY [PATTERN OF TESTS]
leave_out() {
  left_out+=("$1: $2")
  unavailable_tests+=(${3:+"$3"})
}

report_left_out() {
  printf '\nLeft out:\n'
  printf -- '- %s\n' "${left_out[@]}"
}

prepare_tools() {
  has cargo || fail "cargo is missing: install Rust 1.95 or later (https://rustup.rs)"
  has cc || install gcc libc6-dev || fail "a C compiler is missing, which the crate ring needs: install gcc"
  cargo fmt --version >/dev/null 2>&1 || rustup component add rustfmt
  cargo clippy --version >/dev/null 2>&1 || rustup component add clippy

  has strace || install strace || leave_out "power cuts" "install strace" power_cuts::
  { has redis-server && has redis-cli; } || install redis-server ||
    leave_out "the Redis backend" "install redis-server and redis-cli" redis
  has chromium || install chromium || leave_out "tests in a browser" "install chromium" in_chromium
  { has node && [ -d /usr/share/nodejs/ws ]; } || install nodejs node-ws ||
    leave_out "the browser client in Node" "install Debian's nodejs and node-ws" in_node
  has tsc || install node-typescript || leave_out "JavaScript type checks" "install TypeScript (tsc)"
  PATH="$target/dotnet/lib/dotnet:$PATH:$target/prometheus/usr/bin"
  { has mcs && has mono; } || install mono-mcs mono-runtime ||
    leave_out "the C# client on Mono" "install mono-mcs and mono-runtime" in_mono
  if ! { has dotnet && [ -n "$(dotnet --list-sdks)" ]; } && ! install_dotnet; then
    # Not required in CI: apt-get cannot install it, and Mono runs the same tests.
    echo "The C# client is not tested on .NET: install the .NET SDK or micromamba."
    unavailable_tests+=(in_dotnet)
  fi
  PATH="$PATH:/usr/sbin"
  has ip || install iproute2 || leave_out "three machines" "install iproute2" machines::
  if ! unshare --map-root-user --net ip link add lan type bridge 2>/dev/null; then
    # Not required in CI: containers often forbid it.
    echo "The page on three machines is not tested: allow network namespaces."
    unavailable_tests+=(machines::)
  fi
  if ! unshare --map-root-user --mount mount -t tmpfs tmpfs /tmp 2>/dev/null; then
    # Not required in CI: containers often forbid it.
    echo "Small disks are not tested: allow user namespaces."
    unavailable_tests+=(in_user_namespace)
  fi
  [ -x "$eslint" ] || install_from_npm eslint 9.39.5 || leave_out "JavaScript lints" "install npm"
  export NODE_PATH="$target/standardwebhooks/node_modules${NODE_PATH:+:$NODE_PATH}"
  [ -d "$target/standardwebhooks/node_modules" ] || install_from_npm standardwebhooks 1.1.1 ||
    leave_out "webhook signatures" "install npm" standardwebhooks
  PATH="$target/godot/bin:$PATH"
  has_godot || unpack_godot || leave_out "the Godot client" "put Godot 4.6 in the PATH as godot" in_godot
  [ -x "$gdtoolkit/gdlint" ] || install_gdtoolkit || leave_out "GDScript lints" "install python3-venv"
  PATH="$PATH:$target/mdbook/bin"
  has mdbook || install_mdbook || leave_out "the book" "install mdbook"
  has prometheus || unpack prometheus || leave_out "alerts and the dashboard" "install prometheus" prometheus
  release=$(tests/last_release commit 2>/dev/null) ||
    leave_out "compatibility with the last release" "use a full git clone (git fetch --unshallow)" last_release

  if [ "${#left_out[@]}" != 0 ]; then
    report_left_out
    [ -z "${CI:-}" ] || fail "CI is set, so nothing may be left out"
  fi
}
