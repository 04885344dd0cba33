#!/bin/bash
# run.sh GAME [OPTIONS]: runs the game and its players in two new network namespaces. See main.rs.
set -eu
here=$(dirname "$0") server=roomraft-server-$$ players=roomraft-players-$$ work=$(mktemp -d)
trap 'set +e; kill $(jobs -p); wait; ip netns del $server; ip netns del $players; rm -r "$work"' EXIT

retry() {
  for _ in {1..100}; do "$@" 2>/dev/null && return; sleep 0.1; done
  "$@"
}

cc -O2 "$here/line.c" -o "$work/line"
ip netns add $server
ip netns add $players
ip netns exec $server "$work/line" &
retry ip -n $server link set far netns $players
ip -n $server addr add 10.77.0.1/32 dev near
for percent in 0 1 3; do ip -n $players addr add 10.77.0.1$percent/32 dev far; done
ip -n $server link set lo up
ip -n $server link set near up
ip -n $players link set far up
ip -n $server route add 10.77.0.0/24 dev near congctl cubic
ip -n $players route add 10.77.0.1/32 dev far congctl cubic

ip netns exec $server "$1" --gateway 10.77.0.1:3000 >"$work/log" 2>&1 &
retry grep -q ready "$work/log" || { cat "$work/log"; exit 1; }
ip netns exec $players node "$here/players.mjs" "${@:2}"
