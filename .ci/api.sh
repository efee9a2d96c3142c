#!/usr/bin/env bash
# Compares the exported Go API with that of earlier releases, and fails on an incompatible change that
# .ci/api-changes.txt does not list. The API of each release is computed once and kept in .data/api.
#   .ci/api.sh [build]      build only builds apidiff and computes the API of the releases
set -euo pipefail
unset CDPATH
cd "$(dirname "${BASH_SOURCE[0]}")/.."

releases=(fded53650ccb8244c77a3cc48a974c1c11c88a76 cda09143ec0f6a9eea63359f1581aef0283cd424
  544e558cde7b5d99b8d591528fb7e6e1b65a879a 57960086ab70a5cb43084bc59df2de2e84dc3b5d)
version=v0.0.0-20261211212107-2c960c75c82f
kept=$PWD/.data/api/$version
apidiff=$PWD/.data/tools/apidiff
work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT

export GOGC=${GOGC:-600} # apidiff compiles the packages
.ci/tool.sh "golang.org/x/exp/cmd/apidiff@$version"
mkdir -p "$kept"
for commit in "${releases[@]}"; do
  [ ! -e "$kept/$commit" ] || continue
  mkdir "$work/$commit"
  git archive "$commit" | tar -x -C "$work/$commit"
  (cd "$work/$commit" && "$apidiff" -m -w "$kept/$commit.new" sluice)
  mv "$kept/$commit.new" "$kept/$commit"
done
[ "$*" != build ] || exit 0

"$apidiff" -m -w "$work/current" sluice
status=0
for commit in "${releases[@]}"; do
  "$apidiff" -m -incompatible "$kept/$commit" "$work/current" 2>"$work/errors" >"$work/changes" ||
    { cat "$work/errors" >&2; exit 1; }
  # The promise covers names and types. Constants such as the newest format version change by design.
  if sed '/: value changed from /d; s/^- //' "$work/changes" | grep -vxFf .ci/api-changes.txt >"$work/breaks"; then
    sed "s/^/since ${commit:0:7}: /" "$work/breaks"
    status=1
  fi
done
[ $status = 0 ] || echo "api: these changes break programs that import the packages:" \
  "keep the old name and signature, and add new things under new names or in an internal package" >&2
exit $status
