#!/usr/bin/env bash
# shows: redis-cli, redis-benchmark and python3-redis work unmodified, and no bytes end a process
set -euo pipefail
./dev build release
export ASTERIAS="$ROOT/build/release/asterias" TEST_BUILD="$ROOT/build/release"
/usr/bin/python3 tests/protocols/resp/test_redis_clients.py | tee "$STATE/clients"
/usr/bin/python3 -m pytest -v tests/protocols/test_bad_input.py | tee "$STATE/bad_input"
echo "figure: $(grep -c '^ok' "$STATE/clients") claims with clients," \
    "$(grep -c PASSED "$STATE/bad_input") with bad input, none refuted"
