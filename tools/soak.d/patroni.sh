#!/usr/bin/env bash
# shows: Patroni keeps its primary when our leader is killed, and fails a PostgreSQL over
set -euo pipefail
source tools/soak.d/shared.bash
say() { echo "$*" >&2; }
die() { fail "$@"; }
source tools/packages.sh
need_packages patroni
./dev build release asterias
ASTERIAS="$ROOT/build/release/asterias" /usr/bin/python3 bench/soak/patroni_failover.py
