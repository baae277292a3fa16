#!/usr/bin/env bash
# shows: BullMQ, Sidekiq and Celery lose no job while the leader is killed ten times
set -euo pipefail
source tools/soak.d/shared.bash
say() { echo "$*" >&2; }
die() { fail "$@"; }
source tools/packages.sh
need_packages queues
command -v npm >/dev/null || need_packages node
(cd bench/soak/queues && npm ci --ignore-scripts >&2)
./dev build release asterias
ASTERIAS="$ROOT/build/release/asterias" /usr/bin/python3 bench/soak/job_queues.py
