#!/usr/bin/env bash
# Has a Flink job copy a topic exactly once, while the job fails once and a node is killed. Each record has to arrive once for readers of committed records.
#   loadtest/flink/run.sh [NAMES...]      how Flink names its transactions, INCREMENTING or POOLING; none: both
# RECORDS sets how many are copied, 60000 where it is not set. Flink comes from Maven and stays in .data/flink.
# Exit code 1: records are missing or came twice; 2: the test could not be made.
set -euo pipefail
cd "$(dirname "${BASH_SOURCE[0]}")/../.."
# shellcheck source=loadtest/harness.sh
. loadtest/harness.sh flink
tools=$PWD/.data/flink
export RECORDS=${RECORDS:-60000}
names=("$@")
[ $# -gt 0 ] || names=(INCREMENTING POOLING)
within=300 # seconds for one copy

fetch() {
  local stamp; stamp=$tools/$(cat loadtest/flink/{Copy.java,pom.xml} | sha256sum | cut -c1-16)
  [ ! -e "$stamp" ] || return 0
  rm -rf "$tools"
  mvn -q -B -f loadtest/flink/pom.xml org.apache.maven.plugins:maven-dependency-plugin:3.8.1:copy-dependencies -DoutputDirectory="$tools" -DincludeScope=runtime
  javac -cp "$tools/*" -d "$tools" loadtest/flink/Copy.java
  touch "$stamp"
}

fetch || give_up "Flink could not be fetched, or the job not built; needs Java 17 with javac, and Maven"
start_cluster
export BROKERS=$SLUICE_BOOTSTRAP

failed=0
for NAMES in "${names[@]}"; do
  export NAMES
  bin/sluice topic create "in-${NAMES,,}" "out-${NAMES,,}" -p 4 -r 3 -b "$BROKERS" >/dev/null
  timeout "$within" java -Xmx900m --add-opens java.base/java.util=ALL-UNNAMED -Dorg.slf4j.simpleLogger.defaultLogLevel=warn -cp "$tools:$tools/*" Copy 2>"$dir/$NAMES.log" |
    while read -r said; do
      if [ "$said" = half ]; then
        kill -9 "$(cat "$dir/core-2.pid")"
        sleep 5
        setsid "$dir/core-2.sh" &
      else
        echo "$said"
      fi
    done || failed=1
done
exit "$failed"
