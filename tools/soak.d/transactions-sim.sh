#!/usr/bin/env bash
# shows: 500 seeds of transactions over 16 partitions, with moves and joins: strictly serializable
set -euo pipefail
./dev sim --scenario transactions_swarm --seeds 500 | tee "$STATE/output"
echo "figure: $(tail -n 1 "$STATE/output")"
