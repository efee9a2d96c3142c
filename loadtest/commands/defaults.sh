#!/usr/bin/env bash
# Connects Node-RED and AWS's Python SDK, with their default settings and a login, to a gateway without a core.
# They are installed in .data/defaults; with the argument `install`, nothing else is done.
# Exit code 1: a case failed; 2: the test could not be run.
set -euo pipefail
cd "$(dirname "${BASH_SOURCE[0]}")/../.."
# shellcheck source=loadtest/commands/stack.sh
. loadtest/commands/stack.sh
tools=$PWD/.data/defaults tls_port=$(reserve_port)

.ci/venv.sh "$tools/python" awsiotsdk==1.31.0 || give_up "cannot install awsiotsdk"
# Node-RED's runtime and its MQTT nodes with their dependencies, without the editor and the other nodes.
install_node_red() (
  cd "$tools" &&
    npm install --silent --no-audit --no-fund --prefix . \
      @node-red/runtime@4.1.18 mqtt@5.15.2 is-utf8@0.2.1 https-proxy-agent@5.0.1 &&
    tar xzf "$(npm pack --silent @node-red/nodes@4.1.18)" --strip-components 2 \
      package/core/network/10-mqtt.js package/core/network/10-mqtt.html package/core/network/lib
)
[ -f "$tools/network/10-mqtt.js" ] || install_node_red || give_up "cannot install Node-RED"
[ "$*" != install ] || exit 0

bin/sluice init "$city" --local --nodes 127.0.0.1 >/dev/null # the node's certificate is valid for this address
cat >"$dir/edge.yaml" <<END
dataDir: $dir/edge
mqtt:
  listen: "127.0.0.1:$mqtt_port"
  webSocket: {listen: ""}
  tls: {listen: "127.0.0.1:$tls_port", cert: $city/node-1/kafka.pem, key: $city/node-1/kafka.key}
http: {listen: "$http"}
uplink: {core: []}
allowAnonymous: false
END
echo flows-secret >"$dir/password"
bin/sluice edge device add flows --password-file "$dir/password" -c "$dir/edge.yaml" >/dev/null
bin/sluice edge device add lamp --certificate "$dir/keys" -c "$dir/edge.yaml" >/dev/null
start edge

cp loadtest/commands/node-red.mjs "$tools"
node "$tools/node-red.mjs" "$mqtt_port" "$dir" >"$dir/node-red.log" 2>&1 &

python=$tools/python/bin/python
if "$python" loadtest/commands/defaults.py "$tls_port" "$city/person/cluster.pem" "$dir/keys/lamp"; then
  echo "ok      AWS's SDK and Node-RED exchange messages, with MQTT 3.1.1 and 5"
else
  cat "$dir/node-red.log" "$dir/edge.log"
  echo "FAILED  AWS's SDK and Node-RED exchange messages" && exit 1
fi
