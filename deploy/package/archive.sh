#!/usr/bin/env bash
# Packs the programs of one platform into a tar archive, for systems without packages.
#   deploy/package/archive.sh PROGRAMS OUT/NAME.tar.gz      the archive has one directory, NAME; needs `make pages`
set -euo pipefail
programs=$(realpath "$1") out=$(realpath "$2") name=$(basename "$2" .tar.gz)
cd "$(dirname "${BASH_SOURCE[0]}")/../.."
work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT
umask 022
dir=$work/$name
install -D -m 755 -t "$dir/bin" "$programs"/{sluice,sluice-edge,firmware-sim,loadtest}
install -D -m 644 -t "$dir/etc/sluice" deploy/package/{core,edge,bridge,connect}.yaml
install -D -m 644 -t "$dir/lib/systemd/system" deploy/package/*.{service,timer}
install -m 600 -t "$dir/etc/sluice" deploy/package/*.env  # may hold a secret; systemd reads them as root
install -m 644 LICENSE CHANGELOG.md "$dir"
deploy/package/licences.sh "$programs"/* >"$dir/licences"
mkdir "$dir/share"
cp -R bin/pages/sluice/. bin/pages/sluice-edge/. "$dir/share"
deploy/package/manual.sh "$dir/share/doc/sluice"
tar -C "$work" --sort=name --owner=0 --group=0 --numeric-owner --mtime="@$(git log -1 --format=%ct)" -c "$name" | gzip -n >"$out"
