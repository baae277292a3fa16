#!/usr/bin/env bash
# shows: amqplib from npm works unmodified, with its clients at different nodes
set -euo pipefail
source tools/soak.d/shared.bash
say() { echo "$*" >&2; }
die() { fail "$@"; }
source tools/packages.sh
command -v npm >/dev/null || need_packages node
(cd bench/soak/queues && npm ci --ignore-scripts >&2)
./dev build release asterias
ASTERIAS="$ROOT/build/release/asterias" /usr/bin/python3 bench/soak/amqplib_client.py
