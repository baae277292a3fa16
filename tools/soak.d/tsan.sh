#!/usr/bin/env bash
# shows: no data race, in the modules that have threads, under load, and with clients at all doors
set -euo pipefail
./dev build tsan test_base test_runtime_epoll test_engine_rocks test_tool_demo asterias
./dev build release asterias-load
suites='^(base|runtime/epoll|engine/rocks|tool/demo)$'
for name in runtime_epoll engine_rocks; do
    [[ -x "build/tsan/test_$name" ]] || { echo "build/tsan/test_$name is not there"; exit 1; }
done
suppressions="suppressions=$ROOT/tools/soak.d/tsan.supp"
TSAN_OPTIONS="$suppressions" \
    ctest --test-dir build/tsan -R "$suites" --output-on-failure --timeout 1800
count="$(ctest --test-dir build/tsan -R "$suites" -N | sed -n 's/^Total Tests: //p')"

# The program itself. Whatever a node reports is a file.
rm -rf "$STATE"/report* "$STATE/data" "$STATE/card"
export TSAN_OPTIONS="$suppressions log_path=$STATE/report"
build/tsan/asterias dev --nodes 3 --shards 2 --data "$STATE/data" --json >"$STATE/card" &
nodes=$!
trap 'kill "$nodes" 2>/dev/null || true; wait "$nodes" || true; rm -rf "$STATE/data"' EXIT
until [[ -s "$STATE/card" ]]; do
    kill -0 "$nodes"
    sleep 1
done
ports="$(grep -o '"redis":"[^"]*"' "$STATE/card" | cut -d'"' -f4 | paste -sd,)"
operations=0
for mode in set fill get incr-hot; do
    build/release/bench/asterias-load --endpoints "$ports" --mode "$mode" --connections 64 \
        --pipeline 4 --keys 5000 --seconds 20 | tee "$STATE/load"
    count_now="$(sed -n 's/.*"operations": *\([0-9]*\).*/\1/p' "$STATE/load" | head -n 1)"
    ((count_now > 0))
    operations=$((operations + count_now))
done
build/tsan/asterias status --node "$(grep -o '"http":"[^"]*"' "$STATE/card" | head -n 1 |
    cut -d'"' -f4)" >/dev/null
kill -TERM "$nodes"
wait "$nodes" || true

# The shop uses every door, and the other tests have nodes of several shards.
failed=0
ASTERIAS="$ROOT/build/tsan/asterias" /usr/bin/python3 -m pytest -q -n2 \
    -k 'test_shop or shards or test_mqtt or test_feed or test_locks or test_dns or test_engines' |
    tee "$STATE/output" || failed=1
if compgen -G "$STATE/report*" >/dev/null; then
    cat "$STATE"/report*
    exit 1
fi
((failed == 0))
echo "figure: no race in $count suites, $operations operations on three nodes of two shards," \
    "and the tests of doors: $(tail -n 1 "$STATE/output")"
