#!/usr/bin/env bash
# shows: in 300 seeds with all faults, every flow ends completed, compensated or visibly stuck
set -euo pipefail
./dev sim --scenario flows --seeds 300 | tee "$STATE/flows"
echo "figure: $(tail -n 1 "$STATE/flows")"
