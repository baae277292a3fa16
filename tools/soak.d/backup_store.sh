#!/usr/bin/env bash
# shows: backups survive a WebDAV and an S3 server that fail at each request in turn
# Needs `weed`, the program of SeaweedFS, which Debian 12 lacks.
set -euo pipefail
command -v weed >/dev/null || {
    echo "this check needs SeaweedFS as its S3 server: put its program, weed, on the PATH"
    exit 1
}
./dev build release
export ASTERIAS="$ROOT/build/release/asterias"
for server in s3 webdav; do
    /usr/bin/python3 tests/backup_store.py "$server" | tee "$STATE/$server"
    echo "figure: $(awk '/^  [0-9]+ faults/ { n += $1 } END { print n }' "$STATE/$server")" \
        "faults of $server with $(rclone version | sed -n 1p), and no backup lost"
done
