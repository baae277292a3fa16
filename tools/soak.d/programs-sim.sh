#!/usr/bin/env bash
# shows: in 300 seeds with faults, no copy of a program runs twice, and no tick starts twice
set -euo pipefail
./dev sim --scenario programs --seeds 300 | tee "$STATE/programs"
echo "figure: $(tail -n 1 "$STATE/programs")"
