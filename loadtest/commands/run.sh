#!/usr/bin/env bash
# Sends commands with kcat to Paho (Python), MQTT.js, mosquitto_sub and curl as devices, on a node that denies what no
# role allows. The clients are installed in .data/commands.
# Exit code 1: a case failed; 2: the test could not be run.
# shellcheck disable=SC2016,SC2317 # $sluice is part of the MQTT topics; check calls its arguments
set -euo pipefail
cd "$(dirname "${BASH_SOURCE[0]}")/../.."
# shellcheck source=loadtest/commands/stack.sh
. loadtest/commands/stack.sh
tools=.data/commands failed=0

.ci/venv.sh "$tools/python" paho-mqtt==2.1.0 || give_up "cannot install Paho"
[ -d "$tools/node_modules/mqtt" ] || npm install --silent --no-audit --no-fund --prefix "$tools" mqtt@5.17.0 ||
  give_up "cannot install MQTT.js"
cp loadtest/commands/device.mjs "$tools"

# kafka USER ARGUMENT... runs kcat with the certificate of a user.
kafka() {
  kcat -b "$broker" -X security.protocol=SSL -X "ssl.ca.location=$city/authority/clients.pem" \
    -X "ssl.certificate.location=$city/gateway-$1/gateway.pem" \
    -X "ssl.key.location=$city/gateway-$1/gateway.key" "${@:2}"
}
send() { echo "$1" | kafka sender -P -t sluice.commands.gw1; }

# has TOPIC FILTER succeeds if a record of the topic passes a jq filter.
has() { kafka sender -C -e -q -t "$1" 2>/dev/null | jq -es "any($2)" >/dev/null; }

# check NAME COMMAND... reports whether a command succeeds within a minute.
check() {
  if await 60 "${@:2}"; then echo "ok      $1"; else echo "FAILED  $1" && failed=1; fi
}
state() { check "$1" has sluice.command-states ".id == \"$1\" and $2"; }
denied() {
  local said
  said=$("$@" 2>&1 <<<'{}') || true
  [[ $said == *'uthorization failed'* ]]
}

start_stack tls "commands: {enabled: true}
presence: {grace: 1s}"
await 60 has sluice.presence '.commands' || give_up "the gateway reports no presence: $(tail -5 "$dir/edge.log")"

# Each command is sent before its device connects, as to a sleeping device with a clean session.
for version in 4 5; do
  for client in paho mqttjs; do
    name=$client-$version
    send "{\"id\":\"$name\",\"device\":\"$name\",\"payload\":\"ping\"}"
    if [ $client = paho ]; then
      "$tools/python/bin/python" loadtest/commands/device.py "$mqtt_port" "$name" "$version" &
    else
      node "$tools/device.mjs" "$mqtt_port" "$name" "$version" &
    fi
    state "$name" '.state == "succeeded" and .response == "pong ping"'
  done
done

send '{"id":"mosquitto","device":"lamp-7","payload":{"on":true},"timeout":"5m"}'
check "mosquitto_sub receives the command" test '$sluice/commands/mosquitto {"on":true}' = \
  "$(mosquitto_sub -p "$mqtt_port" -i lamp-7 -q 1 -v -t '$sluice/commands/+' -C 1 -W 60)"
mosquitto_pub -p "$mqtt_port" -q 1 -t '$sluice/responses/mosquitto/failed' -m 'no bulb'
state mosquitto '.state == "failed" and .response == "no bulb"'

send '{"id":"firmware","device":"plug1","topic":"cmnd/plug1/POWER","payload":"ON"}'
mosquitto_sub -p "$mqtt_port" -V 5 -i plug1 -q 1 -t 'cmnd/plug1/#' >/dev/null &
state firmware '.state == "delivered" and .final'

send '{"id":"curl","device":"meter-3","payload":"reset"}'
check "curl receives the command" test reset = "$(curl -fsS "http://$http/v1/commands?device=meter-3&wait=60s")"
curl -fsS -d 'done' "http://$http/v1/commands/curl?device=meter-3"
state curl '.state == "succeeded" and .response == "done"'

send '{"id":"typo","device":"lamp-7","expiry":"5m"}'
state typo '.state == "refused" and (.reason | startswith("unknown field \"expiry\""))'

check "a connected device is online" has sluice.presence '.device == "paho-5" and .state == "online"'
check "a device that left is offline" has sluice.presence '.device == "lamp-7" and .state == "offline"'
check "a gateway cannot send commands" denied kafka gw1 -P -t sluice.commands.gw1
check "a gateway cannot read another's commands" denied kafka gw2 -C -e -t sluice.commands.gw1
exit "$failed"
