#!/usr/bin/env bash
# Reads a bridge's history and the tables of the Iceberg sink with DuckDB, pyiceberg and Spark, and checks the rows.
# Iceberg's Java library 1.4.2 plans a scan of both. The programs stay in .data/iceberg. ENGINES selects some of
# the first three, such as duckdb,pyiceberg.
set -euo pipefail
cd "$(dirname "${BASH_SOURCE[0]}")/../.."
tools=$PWD/.data/iceberg
.ci/venv.sh "$tools/python" duckdb==1.5.5 duckdb-extension-{httpfs,iceberg,avro}==1.5.5 'pyiceberg[pyarrow]==0.12.0' \
  pyspark==4.0.0
download() { # POM DIRECTORY
  ! cmp -s "$1" "$2.xml" || return 0
  rm -rf "$2"
  mvn -q -B -f "$1" org.apache.maven.plugins:maven-dependency-plugin:3.8.1:copy-dependencies -DoutputDirectory="$2"
  cp "$1" "$2.xml"
}
export OLD_ICEBERG_JARS=$tools/old-jars
download loadtest/iceberg/pom.xml "$tools/jars"
download loadtest/iceberg/old/pom.xml "$OLD_ICEBERG_JARS"
PATH=$PATH:$PWD/.data/seaweedfs/bin exec .ci/test.sh -tags e2e,engines -count=1 -p 1 \
  -timeout 20m -run '^TestOtherProgramsRead' ./bridge/ ./cmd/internal/e2e/
