"""Compares a follower of three nodes with Debian's etcd. Each seed has new stores."""
import random

import pytest
from _cluster import Cluster
from _etcd import real_etcd, serving
from _etcd_compare import compare


@pytest.mark.soak("etcd")
def test_same_answers(seeds: int = 5, requests: int = 20_000) -> None:
    """100,000 random requests get the same answers and revisions as from Debian's etcd."""
    for _ in range(seeds):
        seed = random.SystemRandom().randrange(1 << 32)
        print(f"seed {seed}", flush=True)
        with Cluster(etcd=True) as cluster, real_etcd() as theirs:
            serving(cluster.nodes[0].etcd)
            compare(theirs, cluster.followers("@etcd")[0].etcd, seed, requests)
    print(f"figure: {seeds * requests} requests had the answers of etcd")
