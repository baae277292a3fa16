#!/usr/bin/env bash
# shows: the cost of 1,000 idle groups, a silent leader replaced early, elections in overload
set -euo pipefail
./dev build release asterias
ASTERIAS="$ROOT/build/release/asterias" /usr/bin/python3 bench/soak/detector.py
