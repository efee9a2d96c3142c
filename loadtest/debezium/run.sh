#!/usr/bin/env bash
# Copies a changing PostgreSQL table into a second database, through Debezium, a core node and the PostgreSQL sink. The
# jars stay in .data/debezium.
set -euo pipefail
cd "$(dirname "${BASH_SOURCE[0]}")/../.."
tools=$PWD/.data/debezium
if ! cmp -s loadtest/debezium/pom.xml "$tools/pom.xml"; then
  rm -rf "$tools/jars"
  mvn -q -B -f loadtest/debezium/pom.xml org.apache.maven.plugins:maven-dependency-plugin:3.8.1:copy-dependencies \
    -DoutputDirectory="$tools/jars"
  cp loadtest/debezium/pom.xml "$tools"
fi
exec .ci/test.sh -tags e2e,debezium -count=1 -run '^TestDebeziumIntoPostgres$' \
  ./cmd/internal/e2e/
