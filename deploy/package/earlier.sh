#!/usr/bin/env bash
# Packs the releases that deploy/releases.sh has built, with today's units and configuration.
#   deploy/package/earlier.sh RELEASES DIR      DIR/<release>/*.deb and *.rpm, for amd64
set -euo pipefail
here=$(dirname "${BASH_SOURCE[0]}")
rm -rf "$2"
# RELEASES may also hold an interrupted build, or a release that is no longer listed.
for name in $(grep -o '^[0-9a-f]\{7\}' "$here/../releases.txt"); do
  mkdir -p "$2/$name"
  "$here/pack.sh" "$1/$name" amd64 "$("$here/version.sh" "$name")" "$2/$name"
done
