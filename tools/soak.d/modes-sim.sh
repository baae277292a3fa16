#!/usr/bin/env bash
# shows: 500 seeds of the mode ap, ten million bounded reads, and the modes sync and async
set -euo pipefail
for sweep in ap:500 ap_nodes:50 ap_expiry:200 ap_restarts:200 \
    bounded_reads:240 sync:100 async:100; do
    ./dev sim --scenario "${sweep%:*}" --seeds "${sweep#*:}" | tee "$STATE/${sweep%:*}"
done
reads="$(awk '$1 == "bounded.reads" { print $2 }' "$STATE/bounded_reads")"
((reads >= 10000000)) || { echo "only $reads bounded reads were judged"; exit 1; }
echo "figure: $reads bounded reads; $(tail -n 1 "$STATE/ap")"
