#!/usr/bin/env bash
# shows: closing a cluster in five commands and under load, twelve renewals, cost of TLS and rights
set -euo pipefail
source tools/soak.d/shared.bash
./dev build release asterias
export ASTERIAS="$ROOT/build/release/asterias"
/usr/bin/python3 tests/_secure_soak.py
