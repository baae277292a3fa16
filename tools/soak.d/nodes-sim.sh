#!/usr/bin/env bash
# shows: 500 seeds in which 1 node becomes 3, 5 and 3 under all faults, and nothing is lost
set -euo pipefail
./dev sim --scenario nodes --seeds 500 | tee "$STATE/output"
echo "figure: $(tail -n 1 "$STATE/output")"
