#!/usr/bin/env bash
# Collects what `make packages` and `make images` have built, and the Helm chart, with their checksums.
#   deploy/package/release.sh DIR
set -euo pipefail
cd "$(dirname "${BASH_SOURCE[0]}")/../.."
out=$1 version=$(deploy/package/version.sh)
rm -rf "$out"
mkdir -p "$out"
cp dist/packages/* "$out"
for image in dist/sluice-linux-*.tar; do
  platform=${image#dist/sluice-}
  gzip -n <"$image" >"$out/sluice-image-$version-$platform.gz"
done
# Helm requires a semantic version, in which a pre-release follows a hyphen.
"$HELM" package deploy/helm/sluice --version "${version/\~/-}" --app-version "$version" --destination "$out" >/dev/null
rm "$out/SHA256SUMS"
sums=$(cd "$out" && sha256sum -- *)
echo "$sums" >"$out/SHA256SUMS"
echo "$out: version $version, $(du -sh "$out" | cut -f1)"
