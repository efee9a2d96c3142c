#!/usr/bin/env bash
# Builds a Go program into .data/tools unless that version is there. `go run` would resolve its modules on every call.
#   .ci/tool.sh [--quick] PACKAGE@VERSION
# --quick turns the optimizer off, for tools that take much longer to compile than to run.
set -euo pipefail
here=$(dirname "${BASH_SOURCE[0]}")
flags=()
if [ "$1" = --quick ]; then
  # The standard library keeps the flags of the other builds, so that it is not compiled again.
  flags=(-gcflags='all=-N -l -dwarf=false' -gcflags=std=)
  shift
fi
dir=$(cd "$here/.." && pwd)/.data/tools
name=$(basename "${1%@*}")
[[ ! -x $dir/$name || $(cat "$dir/$name.version" 2>/dev/null) != "$1" ]] || exit 0
GOBIN=$dir "$here/compile.sh" install -ldflags=-w ${flags[@]+"${flags[@]}"} "$1"
echo "$1" >"$dir/$name.version"
