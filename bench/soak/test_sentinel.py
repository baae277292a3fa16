"""redis-py, ioredis and Sidekiq know only the Sentinel addresses, and keep their default options.
Each node is killed in turn, once as the master and once as another node, while they work.

A program takes numbers on its input, and prints each when its library has accepted it. The numbers
end up in the hash runs:LIBRARY. Sidekiq takes a job with BRPOP, so it may lose the jobs that were
on their way when a connection broke, as it does with Redis."""
import contextlib
import threading
import time

import pytest
from _cluster import Cluster, Node
from _resp import Error
from _tap import equal, poll
from soak.queue_programs import PATIENCE_SECONDS, give_lead, started

THREADS = 4
WRITERS = {
    "redis-py": ["/usr/bin/python3", "-B", "sentinel_client.py"],
    "ioredis": ["node", "sentinel_client.js"],
    "sidekiq": ["ruby", "sidekiq_jobs.rb"],
}
SIDEKIQ = ["sidekiq", "-r", "./sidekiq_jobs.rb", "-c", str(THREADS)]


class Writer:
    def __init__(self, name: str, node: Node, stack: contextlib.ExitStack) -> None:
        self.name, self.given, self.accepted = name, 0, 0
        self.process = stack.enter_context(started(f"{name}.producer", WRITERS[name], node))
        threading.Thread(target=self.listen, daemon=True).start()

    def listen(self) -> None:
        for _ in self.process.stdout or ():
            self.accepted += 1

    def give(self, count: int) -> None:
        print(*range(self.given, self.given + count), sep="\n", file=self.process.stdin, flush=True)
        self.given += count

    def has_accepted(self, count: int) -> bool:
        equal(self.process.poll(), None, f"the exit code of {self.name}")
        return self.accepted >= count


def finish(writers: list[Writer], node: Node, count: int) -> None:
    """Gives each writer more numbers, and waits until those are stored."""
    for writer in writers:
        writer.give(count)
    for one in writers:
        words = ["HMGET", f"runs:{one.name}", *range(one.given - count, one.given)]
        poll(
            lambda: one.has_accepted(one.given) and None not in node.call(*words),
            PATIENCE_SECONDS,
            f"{one.name} goes on",
            ignoring=(OSError, Error),
        )


@pytest.mark.soak("sentinel", packages="test queues", npm="bench/soak/queues")
@pytest.mark.cluster(sentinels=True, gives_errors=False, options=["--balance", "off"])
def test_sentinel(cluster: Cluster, monkeypatch: pytest.MonkeyPatch, numbers: int = 500) -> None:
    """redis-py, ioredis and Sidekiq find a live node through Sentinel after any node is killed."""
    ports = " ".join(str(node.sentinel_address()[1]) for node in cluster.nodes)
    monkeypatch.setenv("SENTINEL_PORTS", ports)
    first, longest = cluster.nodes[0], 0.0
    with contextlib.ExitStack() as stack:
        stack.enter_context(started("sidekiq", SIDEKIQ, first))
        writers = [Writer(name, first, stack) for name in WRITERS]
        finish(writers, first, 5)
        for victim in cluster.nodes:
            survivor = cluster.nodes[victim.index - 1]
            for master in victim, survivor:
                give_lead(cluster, master)
                for writer in writers:
                    writer.give(numbers)
                begun = writers[0].given - numbers * 9 // 10
                poll(lambda: writers[0].has_accepted(begun), PATIENCE_SECONDS, "the load")
                victim.kill()
                killed = time.monotonic()
                for one in writers:
                    poll(lambda: one.has_accepted(one.given), PATIENCE_SECONDS, one.name)
                finish(writers, survivor, 5)
                longest = max(longest, time.monotonic() - killed)
                cluster.revive(victim)
        kills = 2 * len(cluster.nodes)
        for one in writers:
            least = one.given - (2 * THREADS * kills if one.name == "sidekiq" else 0)
            poll(lambda: first.call("HLEN", f"runs:{one.name}") >= least, 60, f"all of {one.name}")
        lost = writers[-1].given - first.call("HLEN", "runs:sidekiq")
    print(
        f"figure: {kills} kills, {writers[0].given} numbers of each library; all had finished "
        f"{longest:.1f} s after a kill at the latest; jobs of Sidekiq that have not run: {lost}"
    )
