#!/usr/bin/env bash
# shows: messages and bytes between 3 to 32 simulated nodes, for each write and at rest
set -euo pipefail
./dev build release sim-traffic
build/release/sim-traffic | tee "$STATE/output"
