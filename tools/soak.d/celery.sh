#!/usr/bin/env bash
# shows: Celery, with one cluster as AMQP broker and result store, loses no task when nodes die
set -euo pipefail
source tools/soak.d/shared.bash
say() { echo "$*" >&2; }
die() { fail "$@"; }
source tools/packages.sh
need_packages test queues
./dev build release asterias
ASTERIAS="$ROOT/build/release/asterias" /usr/bin/python3 bench/soak/celery_broker.py
