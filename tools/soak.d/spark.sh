#!/usr/bin/env bash
# shows: Spark reads and writes our data, and counts exactly while its parts and a leader die
set -euo pipefail
source tools/soak.d/shared.bash
say() { echo "$*" >&2; }
die() { fail "$@"; }
source tools/packages.sh
need_packages test spark
./dev build release asterias
ASTERIAS="$ROOT/build/release/asterias" /usr/bin/python3 bench/soak/spark_jobs.py "$@"
