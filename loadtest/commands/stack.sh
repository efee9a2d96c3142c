# shellcheck shell=bash
# Starts one node and one gateway for the scripts in this directory, and stops them on exit.
# shellcheck source=loadtest/harness.sh
. "$(dirname "${BASH_SOURCE[0]}")/../harness.sh" commands
broker=$(reserve_address) mqtt_port=$(reserve_port) http=$(reserve_address)
city=$dir/city

# await SECONDS COMMAND... repeats a command until it succeeds.
await() {
  local until=$((SECONDS + $1))
  shift
  until "$@"; do
    [ "$SECONDS" -lt "$until" ] || return 1
    sleep 0.1
  done
}

# is_ready NAME asks the HTTP address in $dir/NAME.out.
is_ready() {
  [[ -s $dir/$1.out && $(<"$dir/$1.out") =~ ://([0-9.:]+) ]] &&
    bin/sluice healthz --ready --http "${BASH_REMATCH[1]}" &>/dev/null
}

# start NAME runs `sluice NAME` with $dir/NAME.yaml, and waits until it is ready.
start() {
  bin/sluice "$1" -c "$dir/$1.yaml" >"$dir/$1.out" 2>>"$dir/$1.log" &
  await_start "sluice $1" is_ready "$1"
}

# start_stack plain|tls GATEWAY_SETTINGS. With tls, the node requires certificates and denies what no role allows.
start_stack() {
  local tls=
  cat >"$dir/core.yaml" <<END
data: $dir/core
kafka: $broker
node: $(reserve_address)
http: $(reserve_address)
END
  if [ "$1" = tls ]; then
    bin/sluice init "$city" --nodes 127.0.0.1 --gateways gw1,gw2,sender >/dev/null
    cat >>"$dir/core.yaml" <<END
tls: {kafka: {cert: $city/node-1/kafka.pem, key: $city/node-1/kafka.key, ca: $city/node-1/clients.pem}}
login: {clientAuth: required, principalRules: 'RULE:^CN=([^,]+),OU=([^,]+)\$/\$2\/\$1/, DEFAULT'}
acl:
  superUsers: ["User:admin"]
  allowEveryoneIfNoAclFound: false
  roles:
    gateway: {users: ["User:gateway/*"], write: [mqtt]}
    bridge: {users: ["User:gateway/sender"], read: [mqtt]}
    command: {users: ["User:gateway/sender"]}
END
    tls=", tls: {cert: $city/gateway-gw1/gateway.pem, key: $city/gateway-gw1/gateway.key,"
    tls+=" ca: $city/authority/clients.pem}"
  fi
  cat >"$dir/edge.yaml" <<END
name: gw1
dataDir: $dir/edge
mqtt: {listen: "127.0.0.1:$mqtt_port", webSocket: {listen: ""}}
http: {listen: "$http"}
uplink: {core: ["$broker"]$tls}
$2
END
  start core
  start edge
}
