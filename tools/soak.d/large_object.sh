#!/usr/bin/env bash
# shows: an object of 2 GiB goes in and out over S3 in bounded memory, while nodes are killed
set -euo pipefail
source tools/soak.d/shared.bash
./dev build release asterias
ASTERIAS="$ROOT/build/release/asterias" /usr/bin/python3 bench/soak/large_object.py
