#!/usr/bin/python3
"""etcd_answers.py [SEEDS REQUESTS]: random requests get the same answers and revisions from a
follower of three nodes as from Debian's etcd. Each seed has new stores."""
import pathlib
import random
import sys

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parents[2] / "tests"))
from _cluster import Cluster  # noqa: E402
from _etcd import real_etcd, serving  # noqa: E402
from _etcd_compare import compare  # noqa: E402


def main() -> None:
    seeds, requests = map(int, sys.argv[1:] or ["5", "20000"])
    for _ in range(seeds):
        seed = random.SystemRandom().randrange(1 << 32)
        print(f"seed {seed}", flush=True)
        with Cluster(etcd=True) as cluster, real_etcd() as theirs:
            serving(cluster.nodes[0].etcd)
            compare(theirs, cluster.followers("@etcd")[0].etcd, seed, requests)
    print(f"figure: {seeds * requests} requests had the answers of etcd")


if __name__ == "__main__":
    main()
