#!/usr/bin/env bash
# Runs the Spark example of docs/data/analytics.md against a core node and a bridge. PySpark and its jars stay in
# .data/spark.
set -euo pipefail
cd "$(dirname "${BASH_SOURCE[0]}")/../.."
tools=$PWD/.data/spark
.ci/venv.sh "$tools/python" pyspark==4.0.0
if ! cmp -s loadtest/spark/pom.xml "$tools/pom.xml"; then
  rm -rf "$tools/jars"
  mvn -q -B -f loadtest/spark/pom.xml org.apache.maven.plugins:maven-dependency-plugin:3.8.1:copy-dependencies \
    -DoutputDirectory="$tools/jars"
  cp loadtest/spark/pom.xml "$tools"
fi
exec .ci/test.sh -tags e2e,spark -count=1 -run '^TestSparkExample$' ./cmd/internal/e2e/
