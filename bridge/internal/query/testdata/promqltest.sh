#!/usr/bin/env bash
# Runs Prometheus's own PromQL tests on the history's files. Their runner imports Prometheus's database and several
# cloud SDKs, so it is added to the package and to a copy of go.mod only here.
set -euo pipefail
package=$(cd "$(dirname "${BASH_SOURCE[0]}")/.." && pwd)
cd "$package/../../.."
work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT
cp go.mod go.sum "$work"
printf '{"Replace": {"%s/promql_test.go": "%s/testdata/promql_test.go"}}' "$package" "$package" >"$work/overlay.json"
go test -vet=off -count=1 -mod=mod -modfile "$work/go.mod" -overlay "$work/overlay.json" -run PrometheusFiles "$@" "$package"
