#!/usr/bin/env bash
# Builds the releases that .ci/releases.txt names, each once, from this repository's history.
#   .ci/releases.sh DIR      DIR/<first seven digits of the commit>/sluice, sluice-edge, firmware-sim, loadtest
set -euo pipefail
cd "$(dirname "${BASH_SOURCE[0]}")/.."
mkdir -p "$1"
into=$(cd "$1" && pwd)
while read -r commit _; do
  case $commit in ''|'#'*) continue;; esac
  dir=$into/${commit:0:7}
  [ -x "$dir/sluice-edge" ] && continue
  if ! git cat-file -e "$commit^{commit}" 2>/dev/null; then
    echo "releases: $commit is not in this clone, asking for it" >&2
    git fetch -q --depth 1 origin "$commit" || { echo "releases: $commit cannot be had; in a shallow clone run: git fetch --unshallow" >&2; exit 1; }
  fi
  source=$(mktemp -d "$into/source.XXXXXX")
  trap 'rm -rf "$source"' EXIT
  git archive "$commit" | tar x -C "$source"
  mkdir -p "$source/built"
  (cd "$source" && CGO_ENABLED=0 GOGC=600 go build -trimpath -ldflags "-s -w -X main.version=${commit:0:7}" -o built/ ./cmd/sluice ./cmd/sluice-edge ./cmd/firmware-sim ./cmd/loadtest)
  rm -rf "$dir"
  mv "$source/built" "$dir"  # whole or not at all
  rm -rf "$source"
done <.ci/releases.txt
