#!/usr/bin/env bash
# shows: programs that spin, fork, fill memory and write cause no election, and slow no new ones
set -euo pipefail
./dev build
/usr/bin/python3 bench/soak/programs.py
