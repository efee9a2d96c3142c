#!/usr/bin/env bash
# Three core nodes and a gateway as separate processes on this machine, until Ctrl-C or SIGTERM.
#   deploy/cluster.sh [DATA]      DATA defaults to .data/cluster
# Ports: Kafka 9092 9192 9292, node-to-node 9093 9193 9293, core HTTP 9644 9744 9844, MQTT 1883, WebSocket 8083, edge HTTP 8080;
# OFFSET=n moves them all by n, and a variable such as PORT_9092=41234 replaces one.
# DATA/core-N.pid and DATA/edge.pid hold the processes' ids, DATA/core-N.sh and DATA/edge.sh start
# one of them again, DATA/*.log is what they said. A child that dies is left dead.
# REPLICATED=1 runs a replicated gateway instead: edge-1 to edge-3 on 127.0.0.11 to 127.0.0.13, behind HAProxy (balancer)
# with the configuration of docs/devices/replicated.md.
set -euo pipefail
here=$(cd "$(dirname "${BASH_SOURCE[0]}")/.." && pwd)
mkdir -p "${1:-.data/cluster}"
data=$(cd "${1:-.data/cluster}" && pwd)
offset=${OFFSET:-0}
bin=${SLUICE_BIN:-$here/bin}
ready_within_s=120 # a start takes about a second; a long replay after a crash may take more
stop_within_s=30   # a clean stop hands leadership over and writes a checkpoint

address() {  # DEFAULT_PORT
  local variable=PORT_$1
  echo "127.0.0.1:${!variable:-$(($1 + offset))}"
}
kafka() { address $((9092 + 100 * ($1 - 1))); }
node() { address $((9093 + 100 * ($1 - 1))); }
http() { address $((9644 + 100 * ($1 - 1))); }
mqtt=$(address 1883) websocket=$(address 8083) edge_http=$(address 8080)

gateways=(edge)
if [ -n "${REPLICATED:-}" ]; then
  gateways=(edge-1 edge-2 edge-3 balancer)
  haproxy=$(PATH=$PATH:/usr/sbin command -v haproxy) || { echo "cluster: REPLICATED=1 needs haproxy: install it" >&2; exit 1; }
fi

others() { local n out=; for n in 1 2 3; do [ "$n" = "$1" ] || out+="${out:+,}$(node "$n")"; done; echo "$out"; }

write_start() {  # NAME COMMAND...: a script that becomes that process
  local name=$1; shift
  { echo '#!/bin/sh'
    echo "# Starts $name again: becomes the process and writes its id to $name.pid."
    printf 'echo $$ >%q.new && mv %q.new %q\nexec' "$data/$name.pid" "$data/$name.pid" "$data/$name.pid"
    printf ' %q' "$@"
    printf ' $JOIN >>%q 2>&1 </dev/null\n' "$data/$name.log"; } >"$data/$name.sh"
  chmod +x "$data/$name.sh"
}

write_core() {
  write_start "core-$1" "$bin/sluice" core --id "$1" --data "$data/core-$1" --kafka "$(kafka "$1")" --node "$(node "$1")" --http "$(http "$1")" --rack "rack$1"
  sed -i "3i : \"\${JOIN=--join $(others "$1")}\"" "$data/core-$1.sh"
}

write_edge() {  # NAME HOST FLAGS...
  local name=$1 host=$2; shift 2
  write_start "$name" "$bin/sluice" edge --data "$data/$name" --mqtt "$host:${mqtt#*:}" --websocket "$host:${websocket#*:}" \
    --http "$host:${edge_http#*:}" --core "$(kafka 1),$(kafka 2),$(kafka 3)" "$@"
}

write_replicated() {
  local n manual
  printf 'name: edge\nreplicated: true\nallowAnonymous: true\nproxyProtocol: {from: [127.0.0.10]}\n' >"$data/edge.yaml"
  for n in 1 2 3; do write_edge "edge-$n" "127.0.0.1$n" -c "$data/edge.yaml"; done
  # shellcheck disable=SC2016
  manual=$(sed -n '/^```haproxy/,/^```$/{/^```/!p}' "$here/docs/devices/replicated.md")
  { echo "$manual"; sed -n '/^listen mqtt/,/^$/{s/mqtt/websocket/;s/1883/8083/;p}' <<<"$manual"; } |
    sed -e 's/10\.0\.8\.10:/127.0.0.1:/; s/10\.0\.8\./127.0.0./' \
      -e "s/:1883$/:${mqtt#*:}/; s/:8083$/:${websocket#*:}/; s/\b8080\b/${edge_http#*:}/" >"$data/balancer.cfg"
  write_start balancer "$haproxy" -db -f "$data/balancer.cfg"
}

# A subshell, because SIGPIPE ends it if the peer closes the connection, as a balancer without a ready server does.
get_ok() (  # HOST:PORT PATH: does it answer 200?
  local status=
  exec 3<>"/dev/tcp/${1%:*}/${1#*:}" || return 1
  printf 'GET %s HTTP/1.0\r\nHost: %s\r\n\r\n' "$2" "$1" >&3
  read -r -t 5 status <&3 || true
  [[ $status == *' 200 '* ]]
) 2>/dev/null

wait_ready() {  # NAME HOST:PORT
  local deadline=$((SECONDS + ready_within_s))
  until get_ok "$2" /readyz; do
    [ -z "$stopping" ] || return 1
    # Not `alive`: the command line of a process is empty while it executes another program.
    running "$(cat "$data/$1.pid")" || { echo "cluster: $1 exited during startup; the last lines of $data/$1.log:" >&2; tail -5 "$data/$1.log" >&2; return 1; }
    [ "$SECONDS" -lt "$deadline" ] || { echo "cluster: $1 is not ready after $ready_within_s s; see $data/$1.log" >&2; return 1; }
    sleep 0.1
  done
}

# The pid file may be old and its number another program's by now: only a process that names its own data counts, or the script that is about to become it.
alive() {
  local pid; pid=$(cat "$data/$1.pid" 2>/dev/null) || return 1
  [ -n "$pid" ] && { tr '\0' ' ' <"/proc/$pid/cmdline"; } 2>/dev/null | grep -qF -e "--data $data/$1 " -e "$data/$1.sh " -e "$data/$1.cfg "
}
# A process whose first thread has ended may have others that still hold its files, among them the lock on its data.
running() {  # PID
  local threads=(/proc/"$1"/task/*)
  [ -e "${threads[0]}" ] && { [ "${#threads[@]}" -gt 1 ] || ! grep -q '^State:[[:space:]]*[ZX]' "/proc/$1/status"; }
} 2>/dev/null
tell() { if alive "$2"; then kill -"$1" "$(cat "$data/$2.pid")" 2>/dev/null || true; fi; }

stop_all() {
  local name deadline
  local -A pids
  for name in "${gateways[@]}" core-1 core-2 core-3; do if alive "$name"; then pids[$name]=$(cat "$data/$name.pid"); fi; tell CONT "$name"; tell TERM "$name"; done
  deadline=$((SECONDS + stop_within_s))
  for name in "${!pids[@]}"; do
    while running "${pids[$name]}" && [ "$SECONDS" -lt "$deadline" ]; do sleep 0.05; done
    if alive "$name"; then echo "cluster: $name did not stop within $stop_within_s s, killed" >&2; tell KILL "$name"; fi
  done
}
stopping=
trap 'stopping=yes' INT TERM HUP
trap stop_all EXIT

for n in 1 2 3; do write_core "$n"; done
if [ -n "${REPLICATED:-}" ]; then write_replicated; else write_edge edge 127.0.0.1; fi
for name in core-1 core-2 core-3 "${gateways[@]}"; do
  if alive "$name"; then echo "cluster: $name is already running in this data directory (pid $(cat "$data/$name.pid"))" >&2; trap - EXIT; exit 1; fi
  rm -f "$data/$name.pid"
done

for n in 1 2 3; do setsid "$data/core-$n.sh" & done # empty ones begin a cluster together
for n in 1 2 3; do
  until [ -s "$data/core-$n.pid" ] || [ -n "$stopping" ]; do sleep 0.02; done
  wait_ready "core-$n" "$(http "$n")" || exit 1
done
for name in "${gateways[@]}"; do
  setsid "$data/$name.sh" &
  until [ -s "$data/$name.pid" ] || [ -n "$stopping" ]; do sleep 0.02; done
done
if [ -n "${REPLICATED:-}" ]; then
  wait_ready balancer "$edge_http" || exit 1
  sleep 1.5 # HAProxy checks the servers of each port separately, and at first takes all for ready
else
  wait_ready edge "$edge_http" || exit 1
fi
echo "sluice cluster: Kafka $(kafka 1),$(kafka 2),$(kafka 3)  core HTTP http://$(http 1)  MQTT $mqtt  WebSocket ws://$websocket/mqtt  edge HTTP http://$edge_http  data $data"
# The sleep is short, because a signal that arrives just before the wait does not interrupt it.
while [ -z "$stopping" ]; do sleep 1 & wait $! 2>/dev/null || true; done
kill $! 2>/dev/null || true
exit 0
