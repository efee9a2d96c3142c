#!/usr/bin/env bash
# Measures the bytes per day between an idle gateway and its core, with commands off and on, with and without TLS.
#   loadtest/commands/idle.sh [MINUTES]
# The default of 20 minutes holds a whole number of heartbeats and polls. Each case runs in its own network namespace,
# and counts the bytes on its loopback interface, with all headers. Status reports are off. Needs root and iproute2.
set -euo pipefail
cd "$(dirname "${BASH_SOURCE[0]}")/../.."
minutes=${1:-20}

if [ $# -lt 3 ]; then
  cases=()
  for link in plain tls; do
    for enabled in false true; do
      unshare -n loadtest/commands/idle.sh "$minutes" "$link" "$enabled" &
      cases+=($!)
    done
  done
  for pid in "${cases[@]}"; do wait "$pid"; done
  exit
fi

ip link set lo up
# shellcheck source=loadtest/commands/stack.sh
. loadtest/commands/stack.sh
start_stack "$2" "report: {interval: 0s}
commands: {enabled: $3}"
bytes() { awk '$1 == "lo:" { print $2 }' /proc/net/dev; }
sleep 45 # until the handshakes of the start are over
before=$(bytes)
sleep $((minutes * 60))
echo "$2, commands.enabled: $3: $((($(bytes) - before) * 1440 / minutes / 1000)) KB per day"
[ "$3" = false ] || curl -fsS "http://$http/metrics" | grep -x 'sluice_command_held 0' >/dev/null ||
  give_up "the gateway holds commands back, so the figure is not valid"
