#!/usr/bin/env bash
# Packs what `make cross` and `make pages` have built: everything that a release consists of.
#   deploy/package/all.sh DIR      packages, archives, lists of modules and SHA256SUMS in DIR, which holds nothing else afterwards
set -euo pipefail
cd "$(dirname "${BASH_SOURCE[0]}")/../.."
out=$1 version=$(deploy/package/version.sh)
rm -rf "$out"
mkdir -p "$out"
packing=()
for arch in amd64 arm64 arm7; do
  { deploy/package/pack.sh "bin/linux-$arch" "$arch" "$version" "$out"
    deploy/package/archive.sh "bin/linux-$arch" "$out/sluice-$version-linux-${arch/%arm7/armv7}.tar.gz"; } &
  packing+=($!)
done
for pid in "${packing[@]}"; do wait "$pid"; done
for name in sluice sluice-edge; do  # the programs of all platforms are built from the same modules
  "$CYCLONEDX" bin -json -std -noserial -notimestamp -version "$version" -output "$out/${name}_$version.cdx.json" "bin/linux-amd64/$name"
done
sums=$(cd "$out" && sha256sum -- *)
echo "$sums" >"$out/SHA256SUMS"
echo "$out: version $version, $(du -sh "$out" | cut -f1)"
