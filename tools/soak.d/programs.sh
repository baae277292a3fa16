#!/usr/bin/env bash
# shows: programs that spin, fork, fill memory and write cause no election, and new ones do not get slower
set -euo pipefail
./dev build
/usr/bin/python3 bench/soak/programs.py
