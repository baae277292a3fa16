#!/usr/bin/env bash
# shows: a node holds 10,000 idle HTTP connections and 1,000 event streams, and their memory
set -euo pipefail
./dev build release asterias
ASTERIAS="$ROOT/build/release/asterias" /usr/bin/python3 bench/soak/http_connections.py
