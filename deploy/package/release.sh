#!/usr/bin/env bash
# Collects what `make packages` and `make images` have built, and the Helm chart, with their checksums.
#   deploy/package/release.sh DIR      IMAGE is the repository that the chart pulls from; by default sluice
set -euo pipefail
cd "$(dirname "${BASH_SOURCE[0]}")/../.."
out=$1 version=$(deploy/package/version.sh)
# Semantic versions, Kubernetes labels and the files of a GitHub release cannot have a tilde, and image tags no plus.
semantic=${version/\~/-}
tag=${semantic/+/_}
chart=$(mktemp -d)
trap 'rm -rf "$chart"' EXIT
rm -rf "$out"
mkdir -p "$out"

for file in dist/packages/*; do
  name=${file##*/}
  [ "$name" = SHA256SUMS ] || cp "$file" "$out/${name/\~/-}"
done
for image in dist/sluice-linux-*.tar; do
  gzip -n <"$image" >"$out/sluice-image-$semantic-${image#dist/sluice-}.gz"
done
cp -R deploy/helm/sluice/. "$chart"
sed -i "s|^image: .*|image: ${IMAGE:-sluice}:$tag|" "$chart/values.yaml"
"$HELM" package "$chart" --version "$semantic" --app-version "$tag" --destination "$out" >/dev/null
sums=$(cd "$out" && sha256sum -- *)
echo "$sums" >"$out/SHA256SUMS"
echo "$out: version $version, $(du -sh "$out" | cut -f1)"
