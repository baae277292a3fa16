#!/usr/bin/env bash
# shows: 100,000 random requests get the same answers and revisions as from Debian's etcd
set -euo pipefail
source tools/soak.d/shared.bash
say() { echo "$*" >&2; }
die() { fail "$@"; }
source tools/packages.sh
need_packages test
./dev build release asterias
ASTERIAS="$ROOT/build/release/asterias" /usr/bin/python3 bench/soak/etcd_answers.py
