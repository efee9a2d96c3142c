#!/usr/bin/env bash
# Sets desired values for a device on the shadow client of AWS's Python SDK, through a bridge, a node that denies what
# no role allows, and a gateway, all on this machine. The SDK is installed in .data/shadows.
# Exit code 1: a case failed; 2: the test could not be run.
# shellcheck disable=SC2317 # check and await call their arguments
set -euo pipefail
cd "$(dirname "${BASH_SOURCE[0]}")/../.."
# shellcheck source=loadtest/commands/stack.sh
. loadtest/commands/stack.sh
tools=.data/shadows dashboard=$(reserve_address)

.ci/venv.sh "$tools" awsiotsdk==1.31.0 || give_up "cannot install awsiotsdk"

# check NAME COMMAND... ends the test unless a command succeeds.
check() {
  if "${@:2}"; then echo "ok      $1"; else echo "FAILED  $1" && exit 1; fi
}
device() { "$tools/bin/python" loadtest/commands/shadow.py "$mqtt_port" "$1"; }
desired() { bin/sluice desired "$@" --bridge "$dashboard"; }
shows() { desired show lamp -o json 2>/dev/null | jq -e "$1" >/dev/null; }
differing() { [ "$(desired diff -o json | jq length)" = "$1" ]; }

start_stack tls "commands: {enabled: true}
shadows: {enabled: true}"
cat >"$dir/mappings.yaml" <<'END'
mappings:
  - {name: shadow, match: {filter: "$aws/things/+/shadow/update"}, root: state.reported, device: "${3}"}
END
cat >"$dir/bridge.yaml" <<END
core: ["$broker"]
tls: {cert: $city/gateway-sender/gateway.pem, key: $city/gateway-sender/gateway.key, ca: $city/authority/clients.pem}
mappings: $dir/mappings.yaml
dashboard: {listen: "$dashboard", commands: {anonymous: true}}
END
start bridge

check "the device reports, and a wrong version is rejected" device report
check "the bridge shows the reported values" await 90 shows '.reported.brightness == 10'
desired set --select 'lamp*' --devices 1 brightness=50 mode=eco
desired set --device lamp brightness=80
check "the gateway has the values of the sleeping device" \
  await 90 shows '.state == "differs" and .desired.brightness == 80'
check "the device is listed as differing" differing 1
check "the device gets the delta after it reconnects" device converge
check "the device is in sync" await 90 differing 0

desired set --device lamp reboot=true
check "the device clears a desired value" device clear
check "the bridge drops the value" await 90 shows '.state == "in-sync" and .own.values == {brightness: 80}'

desired set --device lamp brightness=30
check "the gateway has the new value" await 90 shows '.state == "differs"'
for job in $(jobs -p); do kill -KILL "$job"; done
wait 2>/dev/null || true
rm "$dir/edge.out"
start edge
check "a restarted gateway serves the shadow without the core" device offline
