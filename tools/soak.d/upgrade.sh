#!/usr/bin/env bash
# shows: under load, nodes go from the last release to this program and back, one at a time
# ASTERIAS_EARLIER names the program of the last release. Otherwise it is built from git, once.
set -euo pipefail
source tools/soak.d/shared.bash
./dev build release asterias check-history
need_earlier_program
export ASTERIAS="$ROOT/build/release/asterias" TEST_BUILD="$ROOT/build/release"
/usr/bin/python3 tests/_rolling_upgrade.py "$ASTERIAS_EARLIER"
/usr/bin/python3 -u bench/soak/sql_upgrade.py "$ASTERIAS_EARLIER"
