#!/bin/sh
# Installs this archive into /usr/local, or upgrades it there. It keeps the files that /etc/sluice already has.
set -eu
cd "$(dirname "$0")"
[ "$(id -u)" = 0 ] || { echo "install.sh: run it as root. To try Sluice without installing it: bin/sluice dev" >&2; exit 1; }
umask 022
earlier=
[ ! -e /usr/local/bin/sluice ] || earlier=upgrade

install -D -t /usr/local/bin bin/sluice bin/sluice-edge bin/firmware-sim
rm -rf /usr/local/share/doc/sluice
cp -R share /usr/local
install -d /usr/local/lib/systemd/system /etc/sluice
for unit in lib/systemd/system/*; do
  sed 's#/usr/bin/sluice#/usr/local/bin/sluice#g' "$unit" >"/usr/local/$unit"
done
for file in etc/sluice/*; do
  [ -e "/$file" ] || install -m "$(stat -c %a "$file")" "$file" "/$file"
done
for script in lib/sluice/*; do sh "$script" configure "$earlier"; done
