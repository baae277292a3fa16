"""BullMQ, Sidekiq and Celery, or `only` one of them, do their jobs on three nodes while the leader
is killed. Each library is given `jobs` jobs before each kill, and as many after it.

queues/ has their programs. A producer adds a job for each number on its input, and prints the
number when the library has accepted the job. A job counts its runs in the hash runs:LIBRARY.

The clients use the two nodes that are not killed. Sidekiq and Celery take a job with BRPOP, so they
would lose it with their connection, as they do with Redis."""
import contextlib
import threading

import pytest
from _cluster import Cluster, Node
from _tap import Failure, equal, poll
from soak.queue_programs import PATIENCE_SECONDS, give_lead, started

CELERY = ["/usr/bin/python3", "-B", "-m", "celery", "-A", "celery_jobs", "worker"]
# The commands of a worker, and of the producer.
LIBRARIES = {
    "bullmq": (["node", "bullmq.js", "work"], ["node", "bullmq.js", "add"]),
    "sidekiq": (["sidekiq", "-r", "./sidekiq_jobs.rb", "-c", "4"], ["ruby", "sidekiq_jobs.rb"]),
    "celery": (
        [*CELERY, "--concurrency", "2", "--hostname", "worker{port}"],
        ["/usr/bin/python3", "-B", "celery_jobs.py"],
    ),
}


class Library:
    """A producer, and a worker at each of the nodes."""

    def __init__(self, name: str, nodes: list[Node], stack: contextlib.ExitStack) -> None:
        self.name, self.node, self.given = name, nodes[0], 0
        self.accepted: set[int] = set()
        worker, producer = LIBRARIES[name]
        self.producer = stack.enter_context(started(f"{name}.producer", producer, nodes[0]))
        self.workers = [stack.enter_context(started(name, worker, node)) for node in nodes]
        threading.Thread(target=self.listen, daemon=True).start()

    def listen(self) -> None:
        for line in self.producer.stdout or ():
            self.accepted.add(int(line))

    def give(self, jobs: int) -> None:
        numbers = range(self.given, self.given + jobs)
        print(*numbers, sep="\n", file=self.producer.stdin, flush=True)
        self.given += jobs

    def runs(self) -> dict[int, int]:
        codes = [process.poll() for process in (self.producer, *self.workers)]
        equal(codes, len(codes) * [None], f"{self.name}: exit codes of producer and workers")
        with self.node.resp_client(30) as client:
            words = [int(word) for word in client.call("HGETALL", f"runs:{self.name}")]
        return dict(zip(words[::2], words[1::2]))

    def wait_for_all(self) -> int:
        """Returns how many jobs ran more than once."""
        try:
            poll(lambda: len(self.runs()) == self.given, PATIENCE_SECONDS, "all jobs")
        except Failure as failure:
            lost = sorted(self.accepted - set(self.runs()))
            raise Failure(f"{self.name}: {failure}; accepted and not run: {lost}") from failure
        return sum(count > 1 for count in self.runs().values())


@pytest.mark.soak("job_queues", packages="test queues", npm="bench/soak/queues")
@pytest.mark.cluster(options=["--balance", "off"])
def test_job_queues(cluster: Cluster, kills: int = 10, jobs: int = 500, only: str = "") -> None:
    """BullMQ, Sidekiq and Celery lose no job while the leader is killed ten times."""
    with contextlib.ExitStack() as stack:
        *gateways, victim = cluster.nodes
        libraries = [Library(name, gateways, stack) for name in only.split() or LIBRARIES]
        for library in libraries:  # its programs have started
            library.give(2)
            library.wait_for_all()
        for _ in range(kills):
            give_lead(cluster, victim)
            for library in libraries:
                library.give(2 * jobs)

            def is_midway() -> bool:
                return any(len(one.accepted) >= one.given - jobs for one in libraries)

            poll(is_midway, PATIENCE_SECONDS, "jobs are accepted")
            victim.kill()
            cluster.leader()
            victim.start()
            cluster.wait_ready()
            for library in libraries:
                library.wait_for_all()
        repeated = ", ".join(f"{one.name} {one.wait_for_all()}" for one in libraries)
    print(
        f"figure: {kills} kills of the leader, {libraries[0].given} jobs of each library, "
        f"none lost; run more than once: {repeated}"
    )
