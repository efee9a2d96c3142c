#!/usr/bin/env bash
# Prints the licences of Go, of the embedded files and of all modules that the programs were built from:
# most of them want to be passed on with the programs.
#   deploy/package/licences.sh PROGRAM...
set -euo pipefail
show() {  # NAME DIR
  local file
  for file in "$2"/{LICENSE,LICENCE,COPYING,NOTICE}*; do
    [ -f "$file" ] && printf '== %s: %s\n\n%s\n\n' "$1" "${file##*/}" "$(<"$file")"
  done
  return 0
}
show Go "$(go env GOROOT)"
for library in uPlot Leaflet Preact; do # embedded in the dashboard
  show "$library" "$(dirname "${BASH_SOURCE[0]}")/../../bridge/dashboard/page/${library,,}"
done
show "Built-in Protobuf imports" "$(dirname "${BASH_SOURCE[0]}")/../../core/serde/protobuf/builtin"
go version -m "$@" | awk '$1 == "dep" { print $2 "@" $3 }' | sort -u | xargs go mod download -json |
  sed -n 's/^\t"\(Path\|Dir\)": "\(.*\)",\?$/\2/p' | while read -r module && read -r dir; do show "$module" "$dir"; done
