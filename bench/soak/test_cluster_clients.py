"""The cluster clients of redis-py and ioredis, with their default options, write one key after the
other while a leader of `default` is killed and started again.

queues/ has their programs. Each prints the number of every key that it has written. After a line on
its input it prints how many of its keys a SCAN of all primaries returns, and ends. An error that
reaches the program ends it too, and fails the run."""
import contextlib
import pathlib
import shutil
import subprocess
import threading

import pytest
import redis
from _cluster import Cluster, Node
from _tap import equal, expect, poll
from soak.commands import output_of

HERE = pathlib.Path(__file__).resolve().parent
PROGRAMS = {
    "redis-py": ["/usr/bin/python3", "-B", "cluster_client.py"],
    "ioredis": ["node", "cluster_client.js"],
}
WRITES_OF_ROUND = 300


class Writer:
    def __init__(self, name: str, node: Node, stack: contextlib.ExitStack) -> None:
        self.name = name
        self.lines: list[str] = []
        self.process = subprocess.Popen(
            [*PROGRAMS[name], str(node.resp[1])],
            cwd=HERE / "queues",
            stdin=subprocess.PIPE,
            stdout=subprocess.PIPE,
            text=True,
        )
        stack.callback(self.process.kill)
        self.listener = threading.Thread(target=self.listen, daemon=True)
        self.listener.start()

    def listen(self) -> None:
        for line in self.process.stdout or ():
            self.lines.append(line)

    def go_on(self) -> None:
        goal = len(self.lines) + WRITES_OF_ROUND
        poll(lambda: len(self.lines) >= goal or self.process.poll() is not None, 120, self.name)
        expect(self.process.poll() is None, f"{self.name} has met an error")

    def finish(self, node: Node) -> int:
        """Returns the number of its keys, all of which are there."""
        assert self.process.stdin
        print(file=self.process.stdin, flush=True)
        equal(self.process.wait(120), 0, self.name)
        self.listener.join()
        *written, scanned = map(int, self.lines)
        equal(scanned, len(written), f"the keys that {self.name} finds")
        with node.resp_client(60) as client:
            for number in written:
                equal(client.call("GET", f"{self.name}{number}"), b"%d" % number, self.name)
        return len(written)


@pytest.fixture(autouse=True)
def recent_redis_py(soak_directory: pathlib.Path, monkeypatch: pytest.MonkeyPatch) -> None:
    """Debian 12 has redis-py 4.3.4, whose cluster client does not survive any failover."""
    if int(redis.__version__.partition(".")[0]) < 6:
        assert shutil.which("micromamba"), "install redis-py 6, or micromamba to fetch it"
        where = ["-p", soak_directory / "python", "--override-channels", "-c", "conda-forge"]
        output_of("micromamba", "create", "-q", "-y", *where, "--no-deps", "redis-py=6.4.0")
        monkeypatch.setenv("PYTHONPATH", str(soak_directory / "python"))


@pytest.mark.soak("cluster_clients", npm="bench/soak/queues")
def test_cluster_clients(kills: int = 10) -> None:
    """The cluster clients of redis-py and ioredis lose no write while leaders are killed."""
    with Cluster(slots=True, shards=2) as cluster, contextlib.ExitStack() as stack:
        writers = [Writer(name, cluster.nodes[0], stack) for name in PROGRAMS]

        def go_on() -> None:
            for writer in writers:
                writer.go_on()

        go_on()
        for _ in range(kills):
            leader = cluster.leader()
            leader.kill()
            go_on()
            leader.start()
            cluster.wait_ready()
            go_on()
        counts = [f"{writer.name} {writer.finish(cluster.nodes[0])}" for writer in writers]
    print(f"figure: writes over {kills} kills, none failed or lost: {', '.join(counts)}")
