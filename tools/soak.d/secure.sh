#!/usr/bin/env bash
# shows: a closed cluster in five commands, closing under load, twelve renewals, cost of TLS and rights
set -euo pipefail
source tools/soak.d/shared.bash
./dev build release asterias
export ASTERIAS="$ROOT/build/release/asterias"
/usr/bin/python3 tests/_secure_soak.py
