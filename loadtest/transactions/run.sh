#!/usr/bin/env bash
# Runs third-party transaction checkers against three nodes while all partitions move between them in a loop.
#   loadtest/transactions/run.sh KIT [CHECKER...]
# Checkers (default: all):
#   franz-go     franz-go's TestTxnEtl: a chain of transactional consumer groups that verifies every record
#   copier       Kafka's TransactionalMessageCopier with random aborts (KIP-890), verified by a read_committed consumer
#   older-copier the same program from Kafka 3.9, which uses the protocol before KIP-890
# Exit code 1 if a checker fails or a node logs a rejected or missed marker; 2 if the test could not run.
# RECORDS is the number of records for each copier (default 2000).
set -euo pipefail
cd "$(dirname "${BASH_SOURCE[0]}")/../.."
# shellcheck source=loadtest/harness.sh
. loadtest/harness.sh transactions
kit=$1; shift
[ $# -gt 0 ] || set -- franz-go copier older-copier
export KIT_CACHE=${KIT_CACHE:-${XDG_CACHE_HOME:-$HOME/.cache}/sluice-kit}
sluice=${SLUICE_BIN:-$PWD/bin}/sluice records=${RECORDS:-2000}
older_version=3.9.1 older_jars=$PWD/.data/transactions
limit_s=1200 # for one checker; far above its usual time, so that only a hang reaches it

[ -x "$kit/kit" ] || give_up "no kit at $kit: set KIT=path"
"$kit/kit" setup franz-go java >/dev/null || give_up "cannot set up the kit"
for artifact in kafka-clients kafka-tools; do
  [ -e "$older_jars/$artifact-$older_version.jar" ] ||
    mvn -q -B org.apache.maven.plugins:maven-dependency-plugin:3.8.1:copy -DoutputDirectory="$older_jars" \
      -Dartifact="org.apache.kafka:$artifact:$older_version" ||
    give_up "cannot download $artifact $older_version"
done

for n in 1 2 3; do
  kafka[n]=$(reserve_address) node[n]=$(reserve_address) http[n]=$(reserve_address)
done
export SLUICE_BOOTSTRAP=${kafka[1]},${kafka[2]},${kafka[3]}
for n in 1 2 3; do
  "$sluice" core --id "$n" --data "$dir/core-$n" --kafka "${kafka[n]}" --node "${node[n]}" --http "${http[n]}" \
    --join "${node[1]},${node[2]},${node[3]}" >"$dir/core-$n.log" 2>&1 &
done
for n in 1 2 3; do await_start "the cluster" curl -f "${http[n]}/readyz"; done

# Moves every topic to the other of two replica orders, so each partition returns to the shard that it left. The
# coordinators move in every fourth round. A move fails if a checker has just deleted the topic.
move_forever() {
  local round orders=("1,2,3" "2,3,1") topics topic
  trap exit TERM # after the running command
  for ((round = 1; ; round++)); do
    topics=$("$sluice" topic list -o json | jq -r '.[].topic') || true
    ((round % 4)) || topics+=" __consumer_offsets __transaction_state"
    for topic in $topics; do
      if "$sluice" topic move "$topic" --to "${orders[round % 2]}" --wait >/dev/null; then echo "$topic"; fi
    done
    sleep 0.5
  done
}
move_forever >"$dir/moves" 2>"$dir/moves.log" &

franz_go() (
  cd "$(cat "$KIT_CACHE/franz-go/package-dir")"
  KGO_SEEDS=$SLUICE_BOOTSTRAP KGO_TEST_RF=3 KGO_TEST_RECORDS=20000 KGO_TEST_MAX_TOPIC_PARTS=3 KGO_LOG_LEVEL=none \
    "$KIT_CACHE/franz-go/suite.test" -test.v -test.run '^TestTxnEtl$' -test.timeout "${limit_s}s"
)

copy() {  # NAME CLASSPATH
  "$sluice" topic create "$1-in" -p 1 -r 3 && "$sluice" topic create "$1-out" -p 1 -r 3 || return
  seq "$records" | "$sluice" produce "$1-in" || return
  timeout "$limit_s" java -Xmx256m -XX:TieredStopAtLevel=1 -cp "$2" org.apache.kafka.tools.TransactionalMessageCopier \
    --broker-list "$SLUICE_BOOTSTRAP" --input-topic "$1-in" --input-partition 0 --output-topic "$1-out" \
    --max-messages "$records" --transactional-id "$1" --transaction-size 10 --consumer-group "$1" \
    --enable-random-aborts --group-mode --use-group-metadata || return
  "$kit/java/kafka" console-consumer --bootstrap-server "$SLUICE_BOOTSTRAP" --topic "$1-out" --partition 0 \
    --offset earliest --isolation-level read_committed --timeout-ms 30000 | grep -x '[0-9]*' >"$dir/$1.copy"
  cmp "$dir/$1.copy" <(seq "$records") && "$sluice" topic delete "$1-in" "$1-out"
}

check() {  # CHECKER
  case $1 in
    franz-go) franz_go ;;
    copier) copy "$1" "$KIT_CACHE/java/lib/*" ;;
    older-copier) copy "$1" "$older_jars/*:$KIT_CACHE/java/lib/*" ;;
    *) echo "unknown checker $1: use franz-go, copier or older-copier"; return 1 ;;
  esac
}

status=0
for checker in "$@"; do
  began=$SECONDS before=$(wc -l <"$dir/moves") result=PASS
  check "$checker" >"$dir/$checker.log" 2>&1 || result=FAIL
  moves=$(($(wc -l <"$dir/moves") - before))
  ((moves > 0)) || result=FAIL
  echo "$result $checker: $((SECONDS - began)) s, $moves topic moves"
  [ "$result" = PASS ] || status=1
done
if grep -E 'partition (rejected|missed) a transaction marker' "$dir"/core-*.log; then status=1; fi
exit "$status"
