#!/usr/bin/env bash
# Reads a bridge's history and the tables of the Iceberg sink with DuckDB, pyiceberg and Spark, and checks the rows. The
# programs stay in .data/iceberg. ENGINES selects some of them, such as duckdb,pyiceberg. OFFSET moves the ports.
set -euo pipefail
cd "$(dirname "${BASH_SOURCE[0]}")/../.."
tools=$PWD/.data/iceberg
.ci/venv.sh "$tools/python" duckdb==1.5.5 duckdb-extension-{httpfs,iceberg,avro}==1.5.5 'pyiceberg[pyarrow]==0.12.0' \
  pyspark==4.0.0
if ! cmp -s loadtest/iceberg/pom.xml "$tools/pom.xml"; then
  rm -rf "$tools/jars"
  mvn -q -B -f loadtest/iceberg/pom.xml org.apache.maven.plugins:maven-dependency-plugin:3.8.1:copy-dependencies \
    -DoutputDirectory="$tools/jars"
  cp loadtest/iceberg/pom.xml "$tools"
fi
OFFSET=${OFFSET:-17000} PATH=$PATH:$PWD/.data/seaweedfs/bin exec .ci/test.sh -tags e2e,engines -count=1 -p 1 \
  -timeout 20m -run '^TestOtherProgramsRead' ./bridge/ ./cmd/internal/e2e/
