#!/usr/bin/env bash
# shows: the holder of a lock that is stopped for 30 s cannot overwrite its successor's data
set -euo pipefail
source tools/soak.d/shared.bash
say() { echo "$*" >&2; }
die() { fail "$@"; }
source tools/packages.sh
need_packages test
./dev build release asterias
ASTERIAS="$ROOT/build/release/asterias" /usr/bin/python3 bench/soak/stopped_holder.py
