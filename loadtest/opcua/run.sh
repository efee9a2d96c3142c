#!/usr/bin/env bash
# Tests the gateway's OPC UA client against third-party servers, which are installed in .data/opcua.
#   loadtest/opcua/run.sh asyncua|node-opcua|milo|open62541...
#   loadtest/opcua/run.sh bench     10,000 monitored items on node-opcua, beside Telegraf
set -euo pipefail
cd "$(dirname "${BASH_SOURCE[0]}")/../.."
tools=$PWD/.data/opcua
mkdir -p "$tools"

install() {
  case $1 in
    asyncua) .ci/venv.sh "$tools/python" asyncua==2.1.0 ;;
    open62541) .ci/venv.sh "$tools/o6" o6==2.2.0 ;;
    node-opcua)
      [ -d "$tools/node_modules/node-opcua" ] ||
        npm install --silent --no-audit --no-fund --prefix "$tools" node-opcua@2.182.2
      cp loadtest/opcua/server.mjs "$tools" ;;
    milo)
      mvn -q -B -f loadtest/opcua/milo/pom.xml \
        org.apache.maven.plugins:maven-dependency-plugin:3.8.1:copy-dependencies \
        -DoutputDirectory="$tools/milo" -DincludeScope=runtime
      javac -encoding UTF-8 -cp "$tools/milo/*" -d "$tools/milo" loadtest/opcua/milo/Plant.java ;;
    telegraf)
      [ -x "$tools/telegraf" ] ||
        GOBIN=$tools go install -tags custom,inputs.opcua_listener,outputs.file,serializers.influx \
          github.com/influxdata/telegraf/cmd/telegraf@v1.37.2 ;;
    *) echo "unknown server $1: use asyncua, node-opcua, milo or open62541" >&2 && exit 2 ;;
  esac
}

if [ "$*" = bench ]; then
  install node-opcua
  install telegraf
  exec go test -run '^$' -bench . -benchtime 1x ./loadtest/opcua -servers node-opcua
fi
for server; do install "$server"; done
exec .ci/test.sh -count=1 ./loadtest/opcua -servers "$*"
