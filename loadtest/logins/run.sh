#!/usr/bin/env bash
# Has other people's Kafka clients log in to a node by each mechanism, with right, wrong and expired credentials.
#   loadtest/logins/run.sh [CLIENT...]      java kcat kafka-python confluent-kafka sarama kafkajs sluice; none: all
# The programs in loadtest/logins get BROKER, CA, MECHANISM, and NAME with PASSWORD, TOKEN, or CERT with KEY (files) in their environment. They print "ok" when they
# have listed the topics, "refused" when the client says that the login was refused, or "error". A node refuses a certificate within TLS, where a client may not know why.
# What is fetched for them stays in .data/logins.
# Exit code 1: a client was let in or refused against expectation; 2: the test could not be made.
set -euo pipefail
cd "$(dirname "${BASH_SOURCE[0]}")/../.."
# shellcheck source=loadtest/harness.sh
. loadtest/harness.sh logins
programs=$PWD/loadtest/logins tools=$PWD/.data/logins
clients=("$@")
[ $# -gt 0 ] || clients=(java kcat kafka-python confluent-kafka sarama kafkajs sluice)
within=60 # seconds that a client has for a login, or for giving up: Java takes long to start on a busy machine

# Once for each version of the clients, by the ordinary package commands.
fetch() {
  local stamp; stamp=$tools/$(cat "$programs"/java/* "$programs/python/requirements.txt" "$programs/node/package.json" | sha256sum | cut -c1-16)
  mkdir -p "$tools"
  go build -o "$tools/issuer" ./loadtest/logins/issuer
  (cd "$programs/sarama" && go build -o "$tools/sarama" .)
  [ ! -e "$stamp" ] || return 0
  rm -rf "$tools/python" "$tools/java" "$tools/node"
  python3 -m venv "$tools/python"
  "$tools/python/bin/pip" install -q -r "$programs/python/requirements.txt"
  mvn -q -B -f "$programs/java/pom.xml" org.apache.maven.plugins:maven-dependency-plugin:3.8.1:copy-dependencies -DoutputDirectory="$tools/java" -DincludeScope=runtime
  javac -cp "$tools/java/*" -d "$tools/java" "$programs/java/Logins.java"
  mkdir "$tools/node"
  cp "$programs"/node/* "$tools/node"
  npm install --silent --no-audit --no-fund --prefix "$tools/node"
  touch "$stamp"
}

kcat_login() {
  local settings=(-X security.protocol=SASL_SSL -X "sasl.mechanism=$MECHANISM" -X "sasl.username=$NAME" -X "sasl.password=$PASSWORD") said
  [ "$MECHANISM" != SSL ] || settings=(-X security.protocol=SSL -X "ssl.certificate.location=$CERT" -X "ssl.key.location=$KEY")
  if [ "$MECHANISM" = OAUTHBEARER ]; then # it asks the login service itself
    settings=(-X security.protocol=SASL_SSL -X sasl.mechanism=OAUTHBEARER -X sasl.oauthbearer.method=oidc -X "sasl.oauthbearer.client.id=$NAME"
      -X "sasl.oauthbearer.client.secret=$PASSWORD" -X "sasl.oauthbearer.token.endpoint.url=$endpoint")
  fi
  if said=$(kcat -b "$BROKER" -X "ssl.ca.location=$CA" "${settings[@]}" -m 10 -L 2>&1); then echo ok; return; fi
  if [[ $said == *uthentication* ]]; then echo "refused $said"; else echo "error $said"; fi
}

sluice_login() {
  local settings=(--sasl "$MECHANISM" --sasl-user "$NAME" --sasl-password-file "$dir/password") said
  echo "$PASSWORD" >"$dir/password"
  [ "$MECHANISM" != SSL ] || settings=(--tls-cert "$CERT" --tls-key "$KEY")
  [ "$MECHANISM" != OAUTHBEARER ] || settings=(--sasl-token-file "$TOKEN")
  if said=$(bin/sluice topic list -b "$BROKER" --tls-ca "$CA" --timeout 10s "${settings[@]}" 2>&1); then echo ok; return; fi
  if [[ $said == *SASL_AUTHENTICATION_FAILED* ]]; then echo "refused $said"; else echo "error $said"; fi
}

login() {  # CLIENT, with the environment above
  case $1 in
    java) java -Xmx128m -XX:+UseSerialGC -XX:TieredStopAtLevel=1 -Dorg.slf4j.simpleLogger.defaultLogLevel=off -cp "$tools/java:$tools/java/*" Logins ;;
    kcat) kcat_login ;;
    kafka-python) "$tools/python/bin/python" "$programs/python/kafka_python.py" ;;
    confluent-kafka) "$tools/python/bin/python" "$programs/python/confluent.py" ;;
    sarama) "$tools/sarama" ;;
    kafkajs) node "$tools/node/logins.js" ;;
    sluice) sluice_login ;;
    *) give_up "unknown client $1" ;;
  esac
}

failed=0
try() {  # CLIENT MECHANISM CREDENTIALS WANTED
  local said began=$SECONDS
  export MECHANISM=$2
  said=$(timeout "$within" bash -c 'eval "$FUNCTIONS"; login "$1"' login "$1" 2>&1 | tail -5) || true
  local got=${said%% *}
  [ "$4" != "not ok" ] || { [ "$got" = refused ] || [ "$got" = error ]; } && [ "$4" = "not ok" ] && got="not ok"
  printf '%-16s %-14s %-20s %-8s %s s\n' "$1" "$2" "$3" "$got" "$((SECONDS - began))"
  if [ "$got" != "$4" ]; then
    failed=1
    printf '  expected: %s; output: %s\n' "$4" "${said:-nothing within $within s}"
  fi
}

fetch || give_up "the clients could not be fetched or built; needs Go, Python with venv, Java with javac, Maven, npm, and kcat"
bin/sluice init "$dir/city" --nodes 127.0.0.1 --gateways pump-7 >/dev/null
"$tools/issuer" "$dir" "$dir/city/authority/clients" >"$dir/issuer.out" &
node=$dir/city/node-1
passwords=$(reserve_address) certificates=$(reserve_address) open=$(reserve_address) http=$(reserve_address)
cat >"$dir/core.yaml" <<END
data: $dir/data
kafka: $passwords
login: {protocol: SASL_SSL, mechanisms: [PLAIN, SCRAM-SHA-256, SCRAM-SHA-512, OAUTHBEARER]}
listeners:
  - {name: CERTIFICATES, listen: "$certificates", tls: {cert: $node/kafka.pem, key: $node/kafka.key, ca: $node/clients.pem}}
  - {name: LOCAL, listen: "$open"}
tls: {kafka: {cert: $node/kafka.pem, key: $node/kafka.key}}
tokens: {keys: $dir/keys.json, issuer: test, audience: [sluice]}
node: $(reserve_address)
http: $http
END
await_start "the token issuer" test -s "$dir/issuer.out"
bin/sluice core -c "$dir/core.yaml" >"$dir/core.out" 2>"$dir/core.log" &
await_start "the node" bin/sluice healthz --ready --http "$http"
bin/sluice user add pump-7 -b "$open" --password-file <(echo 'correct horse') >/dev/null

export CA=$dir/city/authority/clients.pem endpoint programs tools dir suite
endpoint=$(cat "$dir/issuer.out")
FUNCTIONS=$(declare -f login kcat_login sluice_login give_up)
export FUNCTIONS
for client in "${clients[@]}"; do
  export BROKER=$passwords NAME=pump-7 PASSWORD='correct horse' TOKEN=$dir/right.jwt CERT=$dir/city/gateway-pump-7/gateway.pem KEY=$dir/city/gateway-pump-7/gateway.key
  for mechanism in PLAIN SCRAM-SHA-256 SCRAM-SHA-512; do
    PASSWORD='correct horse' try "$client" $mechanism 'right password' ok
    PASSWORD=wrong try "$client" $mechanism 'wrong password' refused
  done
  NAME=nobody try "$client" SCRAM-SHA-512 'unknown user' refused
  if [ "$client" = kcat ] && ! kcat -V | grep -q 'builtin.features=.*oidc'; then
    echo 'kcat             OAUTHBEARER    skipped: its librdkafka was built without oidc'
  else
    try "$client" OAUTHBEARER 'right token' ok
  fi
  if [ "$client" != kcat ]; then # which takes what the login service gives
    TOKEN=$dir/expired.jwt try "$client" OAUTHBEARER 'expired token' refused
    TOKEN=$dir/forged.jwt try "$client" OAUTHBEARER 'forged token' refused
  fi
  export BROKER=$certificates
  try "$client" SSL 'right certificate' ok
  CERT=$dir/expired.pem KEY=$dir/expired.key try "$client" SSL 'expired certificate' 'not ok'
done
exit "$failed"
