#!/usr/bin/env bash
# Has five Kafka clients, Sarama with both of its producers and franz-go with two settings, write, read and commit while the leaders of a cluster are killed, and says whether one of them has noticed.
#   loadtest/elections/run.sh           ELECTIONS=20 kills; SEED=n repeats the times between them; CLIENTS="java sarama" runs some of the clients
# Each client has a topic, a producer and a group of two readers: the programs in loadtest/elections, with the settings that an application has. They tell a line for
# each event, and loadtest/elections/tally counts: exit code 1 when a client lost, doubled or reordered a record, or got an error; 2 when the test could not be made.
# What is fetched for them stays in .data/elections.
set -euo pipefail
cd "$(dirname "${BASH_SOURCE[0]}")/../.."
# shellcheck source=loadtest/harness.sh
. loadtest/harness.sh elections
programs=$PWD/loadtest/elections tools=$PWD/.data/elections
read -ra clients <<<"${CLIENTS:-sarama async-sarama kafka-python confluent-kafka franz-go tuned-franz-go java}"
elections=${ELECTIONS:-20} seed=${SEED:-$RANDOM}
between_min_s=4 between_max_s=9
whole_within_s=60   # a node is back after about two seconds
written_within_s=130 # every client gives up a record after two minutes at most
read_within_s=60

# Once for each version of the clients, by the ordinary package commands.
fetch() {
  local stamp; stamp=$tools/$(cat "$programs"/java/{pom.xml,Elections.java} "$programs/python/requirements.txt" | sha256sum | cut -c1-16)
  mkdir -p "$tools"
  (cd "$programs/sarama" && go build -o "$tools/sarama" .)
  go build -o "$tools/franz-go" ./loadtest/elections/franz-go
  go build -o "$tools/tally" ./loadtest/elections/tally
  [[ " ${clients[*]} " =~ \ (kafka-python|confluent-kafka|java)\  && ! -e $stamp ]] || return 0
  rm -rf "$tools/python" "$tools/java"
  python3 -m venv "$tools/python"
  "$tools/python/bin/pip" install -q -r "$programs/python/requirements.txt"
  mvn -q -B -f "$programs/java/pom.xml" org.apache.maven.plugins:maven-dependency-plugin:3.8.1:copy-dependencies -DoutputDirectory="$tools/java" -DincludeScope=runtime
  javac -cp "$tools/java/*" -d "$tools/java" "$programs/java/Elections.java"
  touch "$stamp"
}

declare -A pids=() # of the clients' programs, by CLIENT-ROLE
begin() {  # CLIENT ROLE produce|consume
  local command arguments=("$3" "$SLUICE_BOOTSTRAP" "elections-$1")
  [ "$3" = produce ] || arguments+=("elections-$1")
  case $1 in
    sarama | franz-go) command=("$tools/$1") ;;
    tuned-franz-go) command=(env METADATA_MIN_AGE=100ms "$tools/franz-go") ;;
    async-sarama) command=("$tools/sarama"); arguments[0]=${3/produce/produce-async} ;;
    kafka-python) command=("$tools/python/bin/python" "$programs/python/kafka_python.py") ;;
    confluent-kafka) command=("$tools/python/bin/python" "$programs/python/confluent.py") ;;
    java) command=(java -Xmx128m -XX:+UseSerialGC -XX:TieredStopAtLevel=1 -Dorg.slf4j.simpleLogger.defaultLogLevel=warn -Dorg.slf4j.simpleLogger.showDateTime=true
      '-Dorg.slf4j.simpleLogger.dateTimeFormat=HH:mm:ss.SSS' -cp "$tools/java:$tools/java/*" Elections) ;;
    *) give_up "unknown client $1" ;;
  esac
  PYTHONDONTWRITEBYTECODE=1 "${command[@]}" "${arguments[@]}" >"$dir/$1-$2.out" 2>"$dir/$1-$2.log" </dev/null &
  pids[$1-$2]=$!
}

end() {  # CLIENT-ROLE WITHIN: a program that does not end by itself, or badly, has an error
  local pid=${pids[$1]} deadline=$((SECONDS + $2)) status=0
  kill "$pid" 2>/dev/null || true
  while kill -0 "$pid" 2>/dev/null && [ "$SECONDS" -lt "$deadline" ]; do sleep 0.1; done
  kill -KILL "$pid" 2>/dev/null || true
  wait "$pid" || status=$?
  unset "pids[$1]"
  [ "$status" = 0 ] || echo "$(date +%s%3N) error client exited with status $status, see $1.log" >>"$dir/$1.out"
}

kill_clients_and_finish() {
  local status=$?
  kill -KILL "${pids[@]}" 2>/dev/null || true
  finish "$status"
}

# Prints the nodes that lead something, once all nodes live and every replica is in sync.
leaders() {
  bin/sluice cluster status -o json 2>/dev/null | python3 -IS -c '
import json, sys
cluster = json.load(sys.stdin)
whole = all(n["state"] == "live" for n in cluster["nodes"]) and all(s["leader"] > 0 and len(s["inSync"]) == 3 for s in cluster["shards"])
print(*(n["id"] for n in cluster["nodes"] if n["leaders"])) if whole else sys.exit(1)' 2>/dev/null
}

whole() { leading=$(leaders); }

await() {  # WITHIN WHAT COMMAND...
  local deadline=$((SECONDS + $1)) what=$2; shift 2
  until "$@"; do
    [ "$SECONDS" -lt "$deadline" ] || give_up "timed out waiting for $what; see $dir; cluster status: $(bin/sluice cluster status 2>&1)"
    sleep 0.1
  done
}

now_ms() { date +%s%3N; }

elect() {  # kills the next node that leads something, and starts it again when the others have elected
  local next=$1 due=$2 wait
  await "$whole_within_s" 'a healthy cluster' whole
  wait=$((due - $(now_ms)))
  if [ "$wait" -gt 0 ]; then sleep "$((wait / 1000)).$(printf %03d $((wait % 1000)))"; fi
  until [[ " $leading " == *" $next "* ]]; do next=$((next % 3 + 1)); done
  echo "$(date +%T.%3N) kill node $next (current leaders: $leading)"
  kill -KILL "$(cat "$dir/core-$next.pid")"
  killed=$next killed_ms=$(now_ms)
  sleep 2
  (setsid "$dir/core-$next.sh" &)
}

joined() {  # CLIENT: has its group two members, and nothing to settle?
  bin/sluice group describe "elections-$1" -o json 2>/dev/null | python3 -IS -c '
import json, sys
[group] = json.load(sys.stdin)
sys.exit(group["state"] != "Stable" or len(group["members"]) != 2)' 2>/dev/null
}

committed() {  # CLIENT: has its group committed all that is in its topic?
  bin/sluice group describe "elections-$1" -o json 2>/dev/null | python3 -IS -c '
import json, sys
[group] = json.load(sys.stdin)
sys.exit(group["lag"] != 0)' 2>/dev/null
}

fetch || give_up "the clients could not be fetched or built; needs Go, Python with venv, Java with javac, and Maven"
trap kill_clients_and_finish EXIT
start_cluster

# A rebalance may rightly fail a commit. So both readers are there before the first record, and no election makes them rebalance.
for client in "${clients[@]}"; do
  bin/sluice topic create "elections-$client" --partitions 6 --replicas 3 >/dev/null
  begin "$client" consume-1 consume
  begin "$client" consume-2 consume
done
for client in "${clients[@]}"; do await 60 "the consumer group of $client" joined "$client"; done
for client in "${clients[@]}"; do begin "$client" produce produce; done
for client in "${clients[@]}"; do await 60 "the first record of $client" grep -q acked "$dir/$client-produce.out"; done

echo "elections: $elections, SEED=$seed"
RANDOM=$seed
killed=0 killed_ms=$(now_ms)
for ((i = 0; i < elections; i++)); do
  elect $((killed % 3 + 1)) $((killed_ms + between_min_s * 1000 + RANDOM % ((between_max_s - between_min_s) * 1000)))
done
await "$whole_within_s" 'a healthy cluster' whole
sleep 3

for client in "${clients[@]}"; do end "$client-produce" "$written_within_s"; done
for client in "${clients[@]}"; do
  deadline=$((SECONDS + read_within_s))
  until committed "$client"; do
    if [ "$SECONDS" -ge "$deadline" ]; then
      echo "$(now_ms) error offsets are still uncommitted $read_within_s s after the last record" >>"$dir/$client-consume-1.out"
      break
    fi
    sleep 0.2
  done
done
for client in "${clients[@]}"; do end "$client-consume-1" 30; end "$client-consume-2" 30; done
echo
"$tools/tally" "$dir" "${clients[@]}"
