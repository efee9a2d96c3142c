#!/usr/bin/env bash
# Measures all bytes per day on the link of an idle gateway of a secure pilot, whose core and bridge run too.
#   loadtest/commands/idle-fleet.sh SLUICE plain|commands|fleet [MINUTES]
# SLUICE is the program, possibly of an earlier release, with SLUICE-edge beside it. `plain` has the settings of
# `sluice init`, `commands` adds commands and presence, and `fleet` adds joining, renewal, updates and shadows. The
# default of 60 minutes holds a whole number of reports and polls. Needs root and iproute2.
set -euo pipefail
[ -n "${OWN_NETWORK:-}" ] || OWN_NETWORK=1 exec unshare -n "$0" "$@"
sluice=$1 features=$2 minutes=${3:-60}
# shellcheck source=loadtest/commands/stack.sh
. "$(dirname "${BASH_SOURCE[0]}")/stack.sh"

unshare -n sleep infinity &
host=$!
await 10 test ! "/proc/$host/ns/net" -ef /proc/self/ns/net
remote=(nsenter -n -t "$host")
ip link add link0 type veth peer name link0 netns "$host"
up() { echo "sysctl -qw net.ipv6.conf.link0.disable_ipv6=1; ip address add $1/24 dev link0; ip link set link0 up arp off
  ip link set lo up"; }
ip link set link0 address 02:00:00:00:00:01
"${remote[@]}" ip link set link0 address 02:00:00:00:00:01 # without ARP, as on a cellular link
sh -ec "$(up 10.0.0.1)"
"${remote[@]}" sh -ec "$(up 10.0.0.2)"

run() {
  "${@:2}" >"$dir/$1.out" 2>"$dir/$1.log" &
  await 120 test -s "$dir/$1.out" || give_up "$1 failed to start: $(tail -5 "$dir/$1.log")"
}
edge=$city/gateway-gw/edge.yaml more=(--gateways gw)
[ "$features" != fleet ] || more=(--bridge-commands) edge=$city/gateway/edge.yaml
"$sluice" init "$city" --local --nodes 10.0.0.1 --bridge 10.0.0.1 "${more[@]}" >/dev/null
run core "$sluice" core -c "$city/node-1/core.yaml"
run bridge "$sluice" bridge -c "$city/bridge/bridge.yaml"
export SLUICE_PROFILE=$city/person/profiles.yaml
if [ "$features" = fleet ]; then
  "$sluice" gateways token gw --hosts 10.0.0.2 >"$dir/token" 2>"$dir/token.log"
  "${remote[@]}" "$sluice-edge" join 10.0.0.1:9092 --name gw --token-file "$dir/token" -c "$edge" >/dev/null
  key=$("$sluice" artifact key "$dir/artifact.key" | grep -om1 'MCow[A-Za-z0-9+/=]*')
  printf '%s\n' "shadows: {enabled: true}" \
    "updates: {programKeys: ['$key'], firmwareKeys: ['$key'], listen: '127.0.0.1:8081'}" >>"$edge"
fi
[ "$features" = plain ] || echo "commands: {enabled: true}" >>"$edge"
run edge "${remote[@]}" "$sluice-edge" -c "$edge"

bytes() { awk '$1 == "link0:" { print $2 + $10 }' /proc/net/dev; }
sleep 400 # until the handshakes and the second report of the start are over
before=$(bytes)
sleep $((minutes * 60))
after=$(bytes)
"$sluice" gateways | grep -w gw | grep -qw ok || give_up "the gateway is not healthy, so the figure is not valid"
echo "$("$sluice" version), $features: $(((after - before) * 1440 / minutes / 1000)) KB per day"
