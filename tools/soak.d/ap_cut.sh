#!/usr/bin/env bash
# shows: five nodes, cut 2 against 3 for a minute, take all writes of the mode ap and then agree
set -euo pipefail
./dev build release asterias
ASTERIAS="$ROOT/build/release/asterias" /usr/bin/python3 bench/soak/ap_cut.py
