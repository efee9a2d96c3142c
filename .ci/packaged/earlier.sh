#!/usr/bin/env bash
# Packs the releases that .ci/releases.sh has built, with today's units and configuration.
#   .ci/packaged/earlier.sh RELEASES DIR      DIR/<release>/*.deb and *.rpm, for amd64
set -euo pipefail
here=$(dirname "${BASH_SOURCE[0]}")
package=$here/../../deploy/package
rm -rf "$2"
export PACK_QUICKLY=1 PACK_SETTINGS
PACK_SETTINGS=$(mktemp -d)
trap 'rm -rf "$PACK_SETTINGS"' EXIT
cp "$package"/*.yaml "$PACK_SETTINGS"
sed -i '/^adminLogin:/d' "$PACK_SETTINGS/bridge.yaml" # these releases do not have the setting
packing=()
# RELEASES may also hold an interrupted build, or a release that is no longer listed.
while read -r name; do
  mkdir -p "$2/$name"
  "$package/pack.sh" "$1/$name" amd64 "$("$package/version.sh" "$name")" "$2/$name" </dev/null &
  packing+=($!)
done < <(grep -o '^[0-9a-f]\{7\}' "$here/../releases.txt")
for pid in "${packing[@]}"; do wait "$pid"; done
