# shellcheck shell=bash
# Sourced by the scripts that test Sluice with other programs. It creates $dir for their data and logs. On exit, it
# stops the background jobs, and removes $dir, or after a failure prints the end of each log in it.
#   . loadtest/harness.sh SUITE
suite=$1
dir=$(mktemp -d "${TMPDIR:-/tmp}/sluice-$suite.XXXXXX")

give_up() {
  echo "$suite: $*" >&2
  exit 2
}

finish() {  # EXIT_CODE
  local job
  # The logs come first, or they would show only the shutdown.
  if [ "$1" != 0 ]; then tail -v -n 20 "$dir"/*.log >&2 2>/dev/null || true; fi
  for job in $(jobs -p); do kill "$job" 2>/dev/null || true; done
  wait 2>/dev/null || true
  if [ "$1" = 0 ]; then rm -rf "$dir"; else echo "$suite: logs and data are left in $dir" >&2; fi
}
trap 'finish $?' EXIT
trap 'exit 130' INT TERM HUP

# reserve_port prints a port that the system assigns to no other socket until the script ends. As in core/porttest, a
# socket is bound without listening, so that a server with SO_REUSEADDR can listen on it.
reserve_port() {
  perl -MSocket -e '
    socket(S, AF_INET, SOCK_STREAM, 0) && setsockopt(S, SOL_SOCKET, SO_REUSEADDR, 1) &&
      bind(S, pack_sockaddr_in(0, INADDR_ANY)) or die "reserve a port: $!\n";
    print((unpack_sockaddr_in(getsockname(S)))[0]);
    close STDOUT;
    close STDERR;
    exit if fork;
    sleep 1 while kill 0, $ARGV[0]' $$
}
reserve_address() { printf 127.0.0.1: && reserve_port; }

# await_start NAME COMMAND... repeats a command until it succeeds. It gives up if the latest background job ends.
await_start() {
  local pid=$! deadline=$((SECONDS + 300))
  until "${@:2}" &>/dev/null; do
    kill -0 "$pid" 2>/dev/null || give_up "$1 failed to start"
    [ "$SECONDS" -lt "$deadline" ] || give_up "timed out waiting for $1 to start"
    sleep 0.2
  done
}

# start_cluster runs deploy/cluster.sh in $dir. It exports the ports as PORT_9092 and so on, and the nodes' addresses.
start_cluster() {
  local default port
  for default in 9{0,1,2}9{2,3} 9{6,7,8}44 1883 8083 8080; do
    port=$(reserve_port)
    export "PORT_$default=$port"
  done
  export SLUICE_BOOTSTRAP=127.0.0.1:$PORT_9092,127.0.0.1:$PORT_9192,127.0.0.1:$PORT_9292
  export SLUICE_HTTP=127.0.0.1:$PORT_9644,127.0.0.1:$PORT_9744,127.0.0.1:$PORT_9844
  deploy/cluster.sh "$dir" >"$dir/cluster.log" 2>&1 &
  await_start "the cluster" grep '^sluice cluster:' "$dir/cluster.log"
}
