#!/usr/bin/env bash
# shows: a split of five million keys, the busiest of 3 to 64 nodes, and the cost of transactions
set -euo pipefail
./dev build release asterias sim-traffic
build/release/sim-traffic scale | tee "$STATE/output"
ASTERIAS="$ROOT/build/release/asterias" /usr/bin/python3 bench/soak/sharding.py
