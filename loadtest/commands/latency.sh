#!/usr/bin/env bash
# Measures the latency of commands on one node and one gateway, with a Paho client as the device.
#   loadtest/commands/latency.sh [COMMANDS]
set -euo pipefail
cd "$(dirname "${BASH_SOURCE[0]}")/../.."
# shellcheck source=loadtest/commands/stack.sh
. loadtest/commands/stack.sh
go build -o "$dir/latency" ./loadtest/commands/latency
start_stack plain "commands: {enabled: true}"
"$dir/latency" -broker "$broker" -mqtt "127.0.0.1:$mqtt_port" -gateway gw1 -commands "${1:-1000}"
