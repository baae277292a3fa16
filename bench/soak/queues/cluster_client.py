"""cluster_client.py PORT: a writer with redis-py's cluster client. See test_cluster_clients.py."""
import itertools
import select
import sys

import redis  # type: ignore

cluster = redis.RedisCluster("127.0.0.1", int(sys.argv[1]))
for number in itertools.count():
    if select.select([sys.stdin], [], [], 0)[0]:
        break
    cluster.set(f"redis-py{number}", number)
    print(number, flush=True)
print(sum(1 for _ in cluster.scan_iter("redis-py*", 1000)))
