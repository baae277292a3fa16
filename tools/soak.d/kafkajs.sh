#!/usr/bin/env bash
# shows: kafkajs from npm runs transactions and a group while leaders are killed and copies move
set -euo pipefail
source tools/soak.d/shared.bash
say() { echo "$*" >&2; }
die() { fail "$@"; }
source tools/packages.sh
command -v npm >/dev/null || need_packages node
(cd bench/soak/kafka && npm ci --ignore-scripts >&2)
./dev build release asterias
ASTERIAS="$ROOT/build/release/asterias" /usr/bin/python3 bench/soak/kafkajs_client.py
