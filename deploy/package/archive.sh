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
install -m 644 LICENSE "$dir"
install -m 755 deploy/package/install.sh "$dir"
mkdir "$dir/lib/sluice" # the packages' own scripts create the users and restart the services
for services in "sluice sluice-bridge sluice-connect" sluice-edge; do
  package=${services%% *}
  sed "s/@name@/$package/g; s/@services@/$services/g; s#/usr/bin/#/usr/local/bin/#" deploy/package/postinstall.sh \
    >"$dir/lib/sluice/$package.sh"
done
cat >"$dir/README" <<EOF
To try Sluice, run this, and open http://127.0.0.1:8090:

    bin/sluice dev

To install it as systemd services, run sudo ./install.sh, and continue with "Install from an archive" in
share/doc/sluice/docs/start/install.md. The manual and the changelog are in share/doc/sluice.
EOF
deploy/package/licences.sh "$programs"/* >"$dir/licences"
mkdir "$dir/share"
cp -R bin/pages/sluice/. bin/pages/sluice-edge/. "$dir/share"
deploy/package/manual.sh "$dir/share/doc/sluice"
tar -C "$work" --sort=name --owner=0 --group=0 --numeric-owner --mtime="@$(git log -1 --format=%ct)" -c "$name" | gzip -n >"$out"
