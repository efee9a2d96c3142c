#!/usr/bin/env bash
# Tests the schema registry with third-party clients on their default settings, in Avro, Protobuf and JSON Schema.
#   loadtest/schema-registry/run.sh [CLIENT...]     confluent-kafka confluent-js kafkajs franz-go; by default all
# Each program gets BROKER and REGISTRY in its environment. The clients are installed in .data/schema-registry.
set -euo pipefail
cd "$(dirname "${BASH_SOURCE[0]}")/../.."
# shellcheck source=loadtest/harness.sh
. loadtest/harness.sh schema-registry
programs=$PWD/loadtest/schema-registry tools=$PWD/.data/schema-registry
clients=("$@")
[ $# -gt 0 ] || clients=(confluent-kafka confluent-js kafkajs franz-go)

# Installs the clients once for each set of versions.
stamp=$tools/$(cat "$programs/python/requirements.txt" "$programs/node/package.json" | sha256sum | cut -c1-16)
mkdir -p "$tools/node"
cp "$programs"/node/* "$tools/node"
if [ ! -e "$stamp" ]; then
  python3 -m venv "$tools/python"
  "$tools/python/bin/pip" install -q -r "$programs/python/requirements.txt"
  npm install --silent --no-audit --no-fund --ignore-scripts --prefix "$tools/node"
  touch "$stamp"
fi

BROKER=$(reserve_address) REGISTRY=http://$(reserve_address) http=$(reserve_address)
export BROKER REGISTRY
bin/sluice core --data "$dir/core" --kafka "$BROKER" --node 127.0.0.1:0 --http "$http" \
  --schema-registry "${REGISTRY#http://}" >"$dir/core.log" 2>&1 &
await_start "the node" bin/sluice healthz --ready --http "$http"

run() {
  case $1 in
    confluent-kafka) "$tools/python/bin/python" "$programs/python/confluent.py" ;;
    confluent-js) node "$tools/node/confluent.mjs" ;;
    kafkajs) node "$tools/node/kafkajs.mjs" ;;
    franz-go) go run ./loadtest/schema-registry/franz-go ;;
    *) echo "unknown client $1" >&2; return 2 ;;
  esac
}

status=0
for client in "${clients[@]}"; do
  if run "$client"; then echo "PASS $client"; else echo "FAIL $client"; status=1; fi
done
exit $status
