#!/usr/bin/env bash
# shows: PostgreSQL commits again after lost standbys, a lost majority and a full disk
set -euo pipefail
./dev build release asterias
ASTERIAS="$ROOT/build/release/asterias" /usr/bin/python3 -u bench/soak/sql_stalls.py
