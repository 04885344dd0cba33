# Provides the programs that checks need: from the system's packages, or in a pinned version from the cache.
# The pins of npm's and Python's packages are in .config.

actionlint_version=1.7.12
dotnet_sdk_version=10.0.401
dotnet_runtime_version=10.0.12
godot_series=4.6
node_major=26
mdbook_version=0.5.2
cargo_deny_version=0.19.0

# How to get each tool, if its function `provide_TOOL` fails. A test names its tools in `#[ignore = "needs …"]`.
declare -A remedies=(
  [actionlint]="install micromamba, or actionlint $actionlint_version"
  [caddy]="install caddy"
  [cargo-deny]="cargo install --locked cargo-deny@$cargo_deny_version"
  [chromium]="install chromium"
  [curl]="install curl"
  [dotnet]="install micromamba, or the .NET SDK ${dotnet_sdk_version%%.*}"
  [faketime]="install faketime"
  [gdtoolkit]="install python3-venv"
  [godot]="put Godot $godot_series in the PATH as godot, or raise godot_series in tests/check/tools.sh to Debian's"
  [history]="use a full git clone (git fetch --unshallow)"
  [ip]="install iproute2, and allow network namespaces"
  [mdbook]="cargo install --locked mdbook@$mdbook_version"
  [mono]="install mono-mcs and mono-runtime"
  [namespaces]="allow user namespaces"
  [nft]="install nftables"
  [nginx]="install nginx"
  [node]="put Node $node_major or later in the PATH (https://nodejs.org)"
  [npm]="install Node $node_major or later with npm, or see why npm ci has failed"
  [prometheus]="install prometheus"
  [redis-server]="install redis-server and redis-cli"
  [release]="use a full git clone (git fetch --unshallow)"
  [rsync]="install rsync"
  [shellcheck]="install shellcheck"
  [standardwebhooks]="install Node $node_major or later with npm"
  [strace]="install strace"
  [zip]="install zip and unzip"
)

# The tools whose checks may be left out. In CI: those that Debian's stable release lacks, or containers often forbid.
if [ -n "${CI:-}" ]; then optional_tools="actionlint dotnet godot ip namespaces"; else optional_tools=${!remedies[*]}; fi
require_all_tools() { optional_tools=; }
may_be_missing() { [[ " $optional_tools " = *" $1 "* ]]; }

# provide TOOL: makes it usable in this shell, or records that it is missing.
provide() {
  ! grep -qs "^- $1:" "$work/missing" && in_turn "$1" && return
  echo "$1 is missing: ${remedies[$1]}"
  echo "- $1: ${remedies[$1]}" >>"$work/missing"
  note_skip
  return 1
}

# in_turn TOOL: suites run side by side, and apt does one thing at a time. The cache has a lock for the release's build.
in_turn() {
  [ "$1" != release ] || { provide_release; return; }
  { flock 6 && "provide_$1" 6>&-; } 6>"$work/tools.lock"
}

report_missing_tools() {
  [ ! -e "$work/missing" ] || printf '\nLeft out the checks that need:\n%s\n' "$(sort -u "$work/missing")"
}

# Reads the reasons of ignored tests, and prints the tools that they name.
tools_in_reasons() { sed -n 's/^needs .*/\L&/p' | grep -owFf <(printf '%s\n' "${!remedies[@]}") | sort -u; }

prepare_toolchain() {
  has cargo || fail "cargo is missing: install Rust 1.100 or later (https://rustup.rs)"
  has cc || install gcc libc6-dev || fail "a C compiler is missing, which the crate ring needs: install gcc"
  has jq || install jq || fail "jq is missing: install it"
  cargo fmt --version >/dev/null 2>&1 || rustup component add rustfmt
  cargo clippy --version >/dev/null 2>&1 || rustup component add clippy
}

has() { command -v "$1" >/dev/null; }

as_root() { if [ "$(id -u)" = 0 ]; then "$@"; else sudo -n "$@"; fi; }

can_install() {
  [ -e "$work/package_lists" ] ||
    { has apt-get && as_root true 2>/dev/null && as_root apt-get update -qq && touch "$work/package_lists"; }
}

install() {
  can_install && as_root env DEBIAN_FRONTEND=noninteractive apt-get install -y -qq --no-install-recommends "$@"
}

# use_cached SUBDIRECTORY NAME COMMAND...: puts that directory of a cache entry first in the PATH, and sets `entry`.
use_cached() { entry=$(cached "${@:2}") && PATH="$entry/$1:$PATH"; }

# from_conda PACKAGE... DIRECTORY
from_conda() { has micromamba && micromamba create -y -q --override-channels -c conda-forge -p "${!#}/env" "${@:1:$#-1}"; }

# use_rust_program NAME VERSION
use_rust_program() { [[ $("$1" --version 2>/dev/null) = *[\ v]"$2" ]] || use_cached env/bin "$1-$2" install_rust_program "$@"; }
install_rust_program() { from_conda "$1==$2" "$3" || cargo install --locked --force --root "$3/env" "$1@$2"; }

provide_cargo-deny() { use_rust_program cargo-deny "$cargo_deny_version"; }
provide_mdbook() { use_rust_program mdbook "$mdbook_version"; }

provide_actionlint() {
  [[ $(actionlint --version 2>/dev/null) = "$actionlint_version"$'\n'* ]] ||
    use_cached env/bin "actionlint-$actionlint_version" from_conda "actionlint==$actionlint_version"
}

provide_chromium() { has chromium || install chromium; }
provide_curl() { has curl || install curl; }
provide_faketime() { has faketime || install faketime; }
provide_mono() { { has mcs && has mono; } || install mono-mcs mono-runtime; }
provide_redis-server() { { has redis-server && has redis-cli; } || install redis-server; }
provide_rsync() { has rsync || install rsync; }
provide_shellcheck() { has shellcheck || install shellcheck; }
provide_strace() { has strace || install strace; }
provide_zip() { { has zip && has unzip; } || install zip unzip; }

provide_namespaces() { unshare --map-root-user --mount mount -t tmpfs tmpfs /tmp 2>/dev/null; }

provide_ip() {
  PATH="$PATH:/usr/sbin"
  { has ip || install iproute2; } && unshare --map-root-user --net ip link add lan type bridge 2>/dev/null
}

provide_nft() { has nft || install nftables; }

provide_history() { tests/last_release commit >/dev/null; }

# A release that does not build is not missing: its tests fail.
provide_release() {
  provide_history || return
  LAST_RELEASE=$(tests/last_release)
  export LAST_RELEASE
}

# Debian's package is too old.
provide_node() {
  local version
  version=$(node --version 2>/dev/null) && [[ $version =~ ^v([0-9]+) ]] || return
  ((BASH_REMATCH[1] >= node_major)) || { echo "$(command -v node) is Node $version, which is too old"; return 1; }
}

provide_npm() {
  provide_node && has npm &&
    use_cached node_modules/.bin "npm-$(cat .config/package{,-lock}.json | digest)" install_npm_packages &&
    export NODE_PATH="$entry/node_modules${NODE_PATH:+:$NODE_PATH}"
}

# npm ignores a failed download of the binaries of esbuild and tsc, which are optional dependencies.
install_npm_packages() {
  cp .config/package{,-lock}.json "$1" &&
    (cd "$1" && npm ci --include=dev --no-audit --no-fund --ignore-scripts) &&
    "$1/node_modules/.bin/esbuild" --version && "$1/node_modules/.bin/tsc" --version
}

provide_standardwebhooks() { provide_npm; }

provide_gdtoolkit() {
  local python
  { python3 -c 'import ensurepip' 2>/dev/null || install python3-venv; } &&
    python=$(python3 -c 'import sys; print(sys.executable, sys.version)') &&
    use_cached bin "gdtoolkit-$(cat - .config/requirements.txt <<<"$python" | digest)" install_gdtoolkit
}

install_gdtoolkit() { python3 -m venv "$1" && "$1/bin/pip" install --quiet --no-compile --no-deps -r .config/requirements.txt; }

# The tests take the last SDK of the list.
provide_dotnet() {
  [[ $(dotnet --list-sdks 2>/dev/null | tail -1) = "${dotnet_sdk_version%%.*}".* ]] ||
    use_cached env/lib/dotnet "dotnet-$dotnet_sdk_version-$dotnet_runtime_version" \
      from_conda "dotnet-sdk==$dotnet_sdk_version" "dotnet-runtime==$dotnet_runtime_version"
}

provide_caddy() { use_unpacked usr/bin caddy; }
provide_nginx() { use_unpacked usr/sbin nginx; }
provide_prometheus() { use_unpacked usr/bin prometheus; }

# use_unpacked SUBDIRECTORY PACKAGE: for a package whose installation would start a service.
use_unpacked() { has "$2" || use_cached "$1" "$2-$(digest </etc/os-release)" unpack "$2"; }
unpack() (can_install && cd "$2" && apt-get download -qq "$1" && dpkg-deb --extract ./*.deb . && rm ./*.deb)

provide_godot() {
  [[ $(godot --version 2>/dev/null) =~ ^4\.([6-9]|[1-9][0-9]) ]] || use_cached bin "godot-$godot_series" unpack_godot
}

# Debian has Godot 4 only from forky on, and conda-forge has none. This unpacks it with forky's libraries, by a package
# database of its own, and writes a script that starts it with them.
unpack_godot() (
  can_install || return
  mirror=$(apt-get indextargets --format "\$(REPO_URI)" 'Label: Debian' | head -1)
  mkdir -p "$1"/{bin,apt/lists/partial} && cd "$1/apt" || return
  echo "deb [signed-by=/usr/share/keyrings/debian-archive-keyring.gpg target=Packages] $mirror forky main" >sources.list
  forky() {
    apt-get -qq -o Dir::Etc::SourceList="$PWD/sources.list" -o Dir::Etc::SourceParts=- -o Dir::Cache="$PWD" \
      -o Dir::State::Lists="$PWD/lists" -o Dir::State::Status=/dev/null -o APT::Sandbox::User="$(id -un)" "$@"
  }
  forky update || return
  # Headless Godot loads no graphics drivers, which are a third of the download.
  forky --simulate --no-install-recommends install "godot=$godot_series*" |
    awk '/^Inst/ && $2 !~ /mesa|llvm|z3/ { print $2 }' >packages || return
  mapfile -t packages <packages
  forky download "${packages[@]}" && printf '%s\n' ./*.deb | xargs -P2 -I{} dpkg-deb --extract {} .. || return
  cd .. && rm -r apt
  libraries=$(dirname "$PWD"/usr/lib/*/libc.so.6)
  printf '#!/bin/sh\nexec "%s" --library-path "%s" "%s" "$@"\n' \
    "$libraries"/ld-linux*.so.? "$libraries:$libraries/pulseaudio" "$PWD/usr/bin/godot" >bin/godot
  chmod +x bin/godot && bin/godot --version
)
