#!/usr/bin/env bash
# Tests a replicated gateway behind HAProxy with Paho and Mosquitto's clients: first the failures that users of other
# brokers have reported, then faults that leave a server alive, and then random faults of servers and nodes.
# Paho is installed in .data/replicated.
#   loadtest/replicated/run.sh [FAULTS]     FAULTS defaults to 50; SEED=n repeats their order
set -euo pipefail
cd "$(dirname "${BASH_SOURCE[0]}")/../.."
# shellcheck source=loadtest/harness.sh
. loadtest/harness.sh replicated
ulimit -Sn hard 2>/dev/null || true # for the test with 2,000 devices
.ci/venv.sh .data/replicated paho-mqtt==2.1.0
PORT_8883=$(reserve_port)
export PORT_8883
REPLICATED=1 start_cluster
.data/replicated/bin/python -Bu loadtest/replicated/reports.py "$dir"
.data/replicated/bin/python -Bu loadtest/replicated/faults.py "$dir" "${1:-50}" "${SEED:-$RANDOM}"
