"""A writer with redis-py that knows only Sentinel addresses. See ../test_sentinel.py."""
import os
import sys
import time

import redis  # type: ignore

addresses = [("127.0.0.1", int(port)) for port in os.environ["SENTINEL_PORTS"].split()]
master = redis.Sentinel(addresses).master_for("mymaster")
for line in sys.stdin:
    while True:
        try:
            master.hset("runs:redis-py", line.strip(), 1)
            break
        except redis.ConnectionError:  # any other error ends the program, as it ends RQ
            time.sleep(0.05)
    print(line.strip(), flush=True)
