#!/usr/bin/env bash
# Runs a command whose core nodes tier every topic to SeaweedFS, with small segments and no local retention.
#   loadtest/tiering/run.sh COMMAND...
# The command must start its nodes as $SLUICE_BIN/sluice, with --http. Exit code 1 if it fails, or if no node uploaded.
# S3_BASE is the first of the eight ports of SeaweedFS (default 21700), SEGMENT_BYTES the segment size (default 16384).
set -euo pipefail
cd "$(dirname "${BASH_SOURCE[0]}")/../.."
export PATH=$PATH:$PWD/.data/seaweedfs/bin
command -v weed >/dev/null || { echo "tiering: weed (SeaweedFS) is not on PATH" >&2; exit 2; }
base=${S3_BASE:-21700} programs=${SLUICE_BIN:-$PWD/bin}
data=$(mktemp -d "${TMPDIR:-/tmp}/sluice-tiering.XXXXXX")
# shellcheck disable=SC2317 # called by the trap
finish() {
  local job
  for job in $(jobs -p); do kill "$job" 2>/dev/null || true; done
  wait
  rm -rf "$data"
}
trap finish EXIT

export AWS_ENDPOINT_URL=http://127.0.0.1:$base AWS_ACCESS_KEY_ID=test AWS_SECRET_ACCESS_KEY=secret
unset AWS_ENDPOINT_URL_S3 AWS_SESSION_TOKEN
echo '{"identities": [{"name": "test", "credentials": [{"accessKey": "test", "secretKey": "secret"}],
  "actions": ["Admin"]}]}' >"$data/users.json"
ports=() port=$base
for server in s3 master volume filer; do
  ports+=("-$server.port=$port" "-$server.port.grpc=$((port + 1))")
  port=$((port + 2))
done
(cd "$data" && HOME=$data TMPDIR=$data exec weed server -dir=. -ip=127.0.0.1 -master.telemetry=false \
  -master.volumeSizeLimitMB=256 -volume.max=100 -s3 -s3.config=users.json -s3.port.iceberg=0 -s3.localSocket=s3.sock \
  -filer.localSocket=filer.sock "${ports[@]}") >"$data/weed.log" 2>&1 &
curl -sf -o /dev/null --retry 180 --retry-delay 1 --retry-all-errors -X PUT --aws-sigv4 aws:amz:us-east-1:s3 \
  -H "x-amz-content-sha256: UNSIGNED-PAYLOAD" -u test:secret "$AWS_ENDPOINT_URL/tiering" ||
  { tail -20 "$data/weed.log" >&2; exit 2; }

# The command gets a sluice that adds the store to each node, and notes the node's HTTP address.
mkdir "$data/bin" "$data/nodes"
ln -s "$programs"/* "$data/bin"
echo "tiering: {location: s3://tiering}" >"$data/core.yaml"
rm "$data/bin/sluice"
cat >"$data/bin/sluice" <<END
#!/bin/sh
[ "\$1" = core ] || exec "$programs/sluice" "\$@"
touch "$data/nodes/\$(echo "\$*" | sed 's/.*--http \([^ ]*\).*/\1/')"
exec "$programs/sluice" "\$@" -c "$data/core.yaml"
END
chmod +x "$data/bin/sluice"

# Turns tiering on as soon as a node responds, and keeps the last metrics of each node.
watch_nodes() {
  local node enabled='' body='{"set": {"internal.tiering.segment.bytes": "'${SEGMENT_BYTES:-16384}'"}}'
  while sleep 1; do
    for node in "$data"/nodes/*; do
      [ -e "$node" ] || continue
      [ -n "$enabled" ] || ! curl -sf -m 5 -o /dev/null -X PATCH -H 'Content-Type: application/json' -d "$body" \
        "${node##*/}/api/v1/cluster/configs" || enabled=1
      ! curl -sf -m 5 -o "$data/metrics" "${node##*/}/metrics" || mv "$data/metrics" "$node"
    done
  done
}
watch_nodes &

status=0
SLUICE_BIN=$data/bin "$@" || status=1
total() { cat "$data"/nodes/* | awk -v name="sluice_tier_$1" '$1 == name { n += $2 } END { printf "%d", n }'; }
echo "tiering: $(total uploaded_segments_total) segments with $(total uploaded_bytes_total) bytes uploaded," \
  "$(total downloaded_bytes_total) bytes downloaded with the verification, $(total read_errors_total) failed reads," \
  "$(total conflicts_total) conflicts"
[ "$(total uploaded_segments_total)" -gt 0 ] && [ "$(total conflicts_total)" = 0 ] || status=1
exit "$status"
