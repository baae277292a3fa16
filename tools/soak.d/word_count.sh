#!/usr/bin/env bash
# shows: word count of 1 GiB is faster with asterias mapreduce than with sort, within 512 MiB
set -euo pipefail
./dev build release asterias
/usr/bin/python3 bench/mapreduce.py
