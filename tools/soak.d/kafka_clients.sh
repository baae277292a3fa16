#!/usr/bin/env bash
# shows: confluent-kafka and kafka-python run transactions and groups while copies move
set -euo pipefail
source tools/soak.d/shared.bash
./dev build release asterias
ASTERIAS="$ROOT/build/release/asterias" /usr/bin/python3 bench/soak/kafka_clients.py
