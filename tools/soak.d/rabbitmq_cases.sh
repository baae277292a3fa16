#!/usr/bin/env bash
# shows: RabbitMQ passes the cases that tests/protocols/queues/test_amqp.py holds the AMQP port to
set -euo pipefail
source tools/soak.d/shared.bash
say() { echo "$*" >&2; }
die() { fail "$@"; }
source tools/packages.sh
need_packages test
/usr/bin/python3 bench/soak/rabbitmq_cases.py
