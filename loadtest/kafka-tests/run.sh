#!/usr/bin/env bash
# Runs Apache Kafka's client integration tests against Sluice. See README.md.
#   loadtest/kafka-tests/run.sh [quick | PATTERN...]
# Exit code 1: a result differs from the expected one; 2: the tests could not be run.
set -euo pipefail
cd "$(dirname "${BASH_SOURCE[0]}")/../.."
suite=$PWD/loadtest/kafka-tests
cache=$PWD/.data/kafka-tests

fail() { echo "kafka-tests: $*" >&2; exit 2; }
digest() { cat "$@" | sha256sum | cut -c1-16; }

lib=$cache/lib-$(digest "$suite/pom.xml")
if [ ! -d "$lib" ]; then
  mvn -q -B -f "$suite/pom.xml" org.apache.maven.plugins:maven-dependency-plugin:3.8.1:copy-dependencies \
    -DoutputDirectory="$lib.new" || fail "cannot download Kafka's tests; Maven and access to Maven Central are required"
  mv "$lib.new" "$lib"
fi

sources=("$suite"/src/*.java)
classes=$cache/classes-$(digest "$suite/pom.xml" "${sources[@]}")
if [ ! -d "$classes" ]; then
  javac -proc:none -cp "$lib/*" -d "$classes.new" "${sources[@]}" ||
    fail "cannot compile the runner; JDK 17 is required"
  mv "$classes.new" "$classes"
fi

out=$(mktemp -d "$cache/run-XXXXXX")
jar=("$lib"/kafka-clients-integration-tests-*-test.jar)
status=0
# The tests mostly wait, so several run at once, and the optimizing compiler would cost more CPU time than it saves.
java -XX:TieredStopAtLevel=1 -XX:+UseSerialGC -cp "$classes:$lib/*" -Djar="${jar[0]}" -Dsuite="$suite" -Dout="$out" \
  -Dsluice="${SLUICE:-$PWD/bin/sluice}" -Dworkers="${WORKERS:-6}" kafkatests.Main "$@" ||
  status=$?
if [ "$status" = 1 ]; then
  echo "kafka-tests: the stack traces, logs and data of failed tests are in $out" >&2
else
  rm -rf "$out"
fi
exit "$status"
