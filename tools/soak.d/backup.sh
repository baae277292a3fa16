#!/usr/bin/env bash
# shows: a backup of 1 GiB under load at most doubles the 99th percentile, and its restore is equal
set -euo pipefail
./dev build release
ASTERIAS="$ROOT/build/release/asterias" /usr/bin/python3 tests/_backup_soak.py
