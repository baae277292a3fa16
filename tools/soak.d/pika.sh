#!/usr/bin/env bash
# shows: pika's own acceptance tests pass at the AMQP port; PIKA_SOURCE names a checkout of pika
set -euo pipefail
source tools/soak.d/shared.bash
say() { echo "$*" >&2; }
die() { fail "$@"; }
source tools/packages.sh
need_packages test pika
version="$(/usr/bin/python3 -c 'import pika; print(pika.__version__)')"
grep -qsF "'$version'" "${PIKA_SOURCE:-}/pika/__init__.py" ||
    fail "set PIKA_SOURCE to the source of pika $version, the installed version." \
        "This command gets it: git clone --depth 1 --branch $version https://github.com/pika/pika"
./dev build release asterias
ASTERIAS="$ROOT/build/release/asterias" /usr/bin/python3 bench/soak/pika_suite.py "$PIKA_SOURCE"
