#!/usr/bin/env bash
# shows: real nodes are strictly serializable over 16 partitions through moves, kills and a backup
set -euo pipefail
./dev build release asterias check-history
export ASTERIAS="$ROOT/build/release/asterias" TEST_BUILD="$ROOT/build/release"
/usr/bin/python3 tests/_transactions_soak.py
