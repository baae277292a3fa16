#!/usr/bin/env bash
# shows: the cluster clients of redis-py and ioredis lose no write while leaders are killed
set -euo pipefail
source tools/soak.d/shared.bash
say() { echo "$*" >&2; }
die() { fail "$@"; }
source tools/packages.sh
command -v npm >/dev/null || need_packages node
(cd bench/soak/queues && npm ci --ignore-scripts >&2)
# Debian 12 has redis-py 4.3.4, whose cluster client cannot pass any failover.
if /usr/bin/python3 -c 'import redis, sys; sys.exit(redis.VERSION >= (6,))'; then
    command -v micromamba >/dev/null || fail "install redis-py 6, or micromamba to fetch it"
    micromamba create -q -y -p "$STATE/python" -c conda-forge --no-deps redis-py=6.4.0 >&2
    export PYTHONPATH="$STATE/python"
fi
./dev build release asterias
ASTERIAS="$ROOT/build/release/asterias" /usr/bin/python3 bench/soak/cluster_clients.py
