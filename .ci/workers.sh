#!/usr/bin/env bash
# Runs each test of a package in its own process, WORKERS at a time. It is for tests that mostly wait but cannot call
# t.Parallel, because they set environment variables, send signals or use global variables.
#   go test -exec "$PWD/.ci/workers.sh WORKERS" PACKAGE
# Go does not cache the results of a run with -exec.
set -euo pipefail

# work DIR BINARY FLAG... runs the tests of DIR/list that no other worker has claimed.
work() {
  local dir=$1 name status=0
  shift
  while read -r name; do
    mkdir "$dir/$name" 2>/dev/null || continue
    # A test that hangs prints its stacks before go test's own timeout kills this script.
    if ! "$@" -test.timeout=15m "-test.run=^$name\$" </dev/null >"$dir/$name/output" 2>&1; then
      status=1
      echo "the process of $name failed" >>"$dir/$name/output"
    fi
    sed -e '/^PASS$/d' -e '/^testing: warning: no tests to run$/d' "$dir/$name/output"
  done <"$dir/list"
  return $status
}

if [ "$1" = --work ]; then
  work "${@:2}"
  exit
fi

workers=$1 pattern=.
shift
for flag in "$@"; do
  case $flag in -test.run=*) pattern=${flag#*=} ;; esac
done
dir=$(mktemp -d)
trap 'rm -rf "$dir"' EXIT
# The longest tests start first, so that the workers end at about the same time.
"$1" "-test.list=$pattern" | grep -E '^(Test|Fuzz|Example)' |
  awk 'NR == FNR { seconds[$1] = $2; next } { print seconds[$1] + 0, $1 }' "$(dirname "$0")/slow-tests.txt" - |
  sort -s -k1,1nr | cut -d' ' -f2 >"$dir/list"
# xargs starts the workers, because the background jobs of a shell ignore SIGINT.
seq 0 $((workers - 1)) | xargs -P "$workers" -I '{}' "$0" --work "$dir" "$@"
