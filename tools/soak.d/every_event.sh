#!/usr/bin/env bash
# shows: all facets and PostgreSQL outlive a restart, a 30 s pause, restores, a recovery, full disks
set -euo pipefail
./dev build release asterias
export EVERY_EVENT_IN_FULL=1
ASTERIAS="$ROOT/build/release/asterias" pytest-3 tests/cluster/test_every_event.py
