#!/usr/bin/env bash
# shows: a topic of 2 GiB is read and copied while producers go on, and retention frees its space
set -euo pipefail
source tools/soak.d/shared.bash
./dev build release asterias
ASTERIAS="$ROOT/build/release/asterias" /usr/bin/python3 bench/soak/large_topic.py
