"""Short programs come and go beside programs that spin, fork, fill memory and write.

No group may hold an election, SET must stay quick, and the last fifth of the short programs may
take at most 1.5 times as long as the first.
"""
import json
import pathlib
import statistics
import subprocess
import time

import pytest
from _cluster import ASTERIAS, Cluster, Node
from _locks import surely

# Each has a bound of its own, in case its limit fails.
NEIGHBOURS = {
    "spins": "for n in 1 2 3 4; do timeout 20 sh -c 'while :; do :; done' & done; wait",
    "forks": "for n in $(seq 200); do sleep 1 & done; wait",
    "fills": "python3 -c \"import time; kept = b'x' * (200 << 20); time.sleep(5)\"",
    "writes": "yes | head -c 50M",
}


def start(node: Node, name: str, script: str, restarts: bool = False) -> None:
    limits = {"memory_bytes": 64 << 20, "processes": 64, "restart": restarts}
    reply = surely(node, "JOB.RUN", name, json.dumps({"command": ["sh", "-c", script], **limits}))
    assert reply == "OK", reply


def start_times(node: Node) -> None:
    """`true` on an idle cluster, and in a sandbox of bubblewrap alone."""
    alone = "bwrap --unshare-all --ro-bind / / --proc /proc --dev /dev true".split()
    ours = [ASTERIAS, "run", "--node", "{}:{}".format(*node.resp), "--", "true"]
    for name, command in (("bubblewrap", alone), ("asterias run", ours)):
        times = []
        for _ in range(50):
            began = time.monotonic()
            subprocess.run(command, check=True)
            times.append(time.monotonic() - began)
        print(f"figure: {name} takes {statistics.median(times) * 1e3:.1f} ms", flush=True)


def footprint(node: Node) -> str:
    assert node.process
    pages = int(pathlib.Path(f"/proc/{node.process.pid}/statm").read_text().split()[1])
    disk = subprocess.run(["du", "-sm", node.data], capture_output=True, text=True, check=False)
    return f"{pages >> 8} MiB of memory and {disk.stdout.split()[0]} MiB of disk"


@pytest.mark.soak("programs")
def test_neighbours(seconds: float = 300.0) -> None:
    """Jobs that spin, fork, fill memory and write cause no election, and slow no new jobs."""
    runs: list[float] = []
    sets: list[float] = []
    with Cluster(options=["--jobs", "--balance", "off"]) as cluster:
        node = cluster.nodes[0]
        start(node, "first", "true")
        cluster.leader("@jobs")
        start_times(node)
        groups = cluster.groups()
        for name, script in NEIGHBOURS.items():
            start(node, name, script, restarts=True)
        end = time.monotonic() + seconds
        marks = [end - seconds * part / 5 for part in range(5)]
        with node.resp_client() as client:
            while (began := time.monotonic()) < end:
                name = f"short-{len(runs)}"
                start(node, name, "echo done")
                while (program := json.loads(client.call("JOB.SHOW", name)))["state"] != "ended":
                    sent = time.monotonic()
                    assert client.call("SET", "k", name) == "OK"
                    sets.append(time.monotonic() - sent)
                    time.sleep(0.005)
                assert program["exit_code"] == 0, program
                runs.append(time.monotonic() - began)
                if marks and time.monotonic() >= marks[-1]:
                    marks.pop()
                    print(f"node 1 has {footprint(node)}", flush=True)
        assert cluster.groups() == groups, "a group has held an election"
    fifth = len(runs) // 5
    first, last = statistics.median(runs[:fifth]), statistics.median(runs[-fifth:])
    slow = statistics.quantiles(sets, n=100)[98]
    print(
        f"figure: {len(runs)} programs, of {first * 1e3:.0f} ms at first and {last * 1e3:.0f} ms "
        f"at last; 99% of SET within {slow * 1e3:.1f} ms; no election"
    )
    assert last <= 1.5 * first and slow <= 0.05
