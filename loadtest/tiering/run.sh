#!/usr/bin/env bash
# Runs a command whose core nodes tier every topic to SeaweedFS, with small segments and no local retention.
#   loadtest/tiering/run.sh COMMAND...
# The command must start its nodes as $SLUICE_BIN/sluice, with --http. Exit code 1 if it fails, or if no node uploaded.
# SEGMENT_BYTES is the segment size (default 16384).
set -euo pipefail
cd "$(dirname "${BASH_SOURCE[0]}")/../.."
# shellcheck source=loadtest/harness.sh
. loadtest/harness.sh tiering
export PATH=$PATH:$PWD/.data/seaweedfs/bin
command -v weed >/dev/null || give_up "weed (SeaweedFS) is not on PATH"
programs=${SLUICE_BIN:-$PWD/bin}

s3_port=$(reserve_port)
export AWS_ENDPOINT_URL=http://127.0.0.1:$s3_port AWS_ACCESS_KEY_ID=test AWS_SECRET_ACCESS_KEY=secret
unset AWS_ENDPOINT_URL_S3 AWS_SESSION_TOKEN
echo '{"identities": [{"name": "test", "credentials": [{"accessKey": "test", "secretKey": "secret"}],
  "actions": ["Admin"]}]}' >"$dir/users.json"
ports=("-s3.port=$s3_port")
for flag in s3.port.grpc {master,volume,filer}.port{,.grpc}; do
  ports+=("-$flag=$(reserve_port)")
done
(cd "$dir" && HOME=$dir TMPDIR=$dir exec weed server -dir=. -ip=127.0.0.1 -master.telemetry=false \
  -master.volumeSizeLimitMB=256 -volume.max=100 -s3 -s3.config=users.json -s3.port.iceberg=0 -s3.localSocket=s3.sock \
  -filer.localSocket=filer.sock "${ports[@]}") >"$dir/weed.log" 2>&1 &
curl -sf -o /dev/null --retry 180 --retry-delay 1 --retry-all-errors -X PUT --aws-sigv4 aws:amz:us-east-1:s3 \
  -H "x-amz-content-sha256: UNSIGNED-PAYLOAD" -u test:secret "$AWS_ENDPOINT_URL/tiering" ||
  give_up "SeaweedFS failed to start"

# The command gets a sluice that adds the store to each node, and notes the node's HTTP address.
mkdir "$dir/bin" "$dir/nodes"
ln -s "$programs"/* "$dir/bin"
echo "tiering: {location: s3://tiering}" >"$dir/core.yaml"
rm "$dir/bin/sluice"
cat >"$dir/bin/sluice" <<END
#!/bin/sh
[ "\$1" = core ] || exec "$programs/sluice" "\$@"
touch "$dir/nodes/\$(echo "\$*" | sed 's/.*--http \([^ ]*\).*/\1/')"
exec "$programs/sluice" "\$@" -c "$dir/core.yaml"
END
chmod +x "$dir/bin/sluice"

# Turns tiering on as soon as a node responds, and keeps the last metrics of each node.
watch_nodes() {
  local node enabled='' body='{"set": {"internal.tiering.segment.bytes": "'${SEGMENT_BYTES:-16384}'"}}'
  while sleep 1; do
    for node in "$dir"/nodes/*; do
      [ -e "$node" ] || continue
      [ -n "$enabled" ] || ! curl -sf -m 5 -o /dev/null -X PATCH -H 'Content-Type: application/json' -d "$body" \
        "${node##*/}/api/v1/cluster/configs" || enabled=1
      ! curl -sf -m 5 -o "$dir/metrics" "${node##*/}/metrics" || mv "$dir/metrics" "$node"
    done
  done
}
watch_nodes &

status=0
SLUICE_BIN=$dir/bin "$@" || status=1
total() { cat "$dir"/nodes/* | awk -v name="sluice_tier_$1" '$1 == name { n += $2 } END { printf "%d", n }'; }
echo "tiering: $(total uploaded_segments_total) segments with $(total uploaded_bytes_total) bytes uploaded," \
  "$(total downloaded_bytes_total) bytes downloaded with the verification, $(total read_errors_total) failed reads," \
  "$(total conflicts_total) conflicts"
[ "$(total uploaded_segments_total)" -gt 0 ] && [ "$(total conflicts_total)" = 0 ] || status=1
exit "$status"
