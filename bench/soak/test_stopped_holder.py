"""A holder under `asterias lock run` is stopped for 30 s, and cannot overwrite what its successor
has written meanwhile, also after a split of the keyspace and a new leader of the locks."""
import os
import pathlib
import signal
import subprocess
import time

import pytest
from _cluster import ASTERIAS, Cluster
from _locks import signal_runner, surely
from _tap import equal, poll

STOPPED_SECONDS = 30
# It writes its name without end, and notes each reply in the file of that name.
PROGRAM = """echo $$; while :; do
    redis-cli -p $0 ASTERIAS.FENCE "$ASTERIAS_LOCK" "$ASTERIAS_TOKEN" SET owner $1 >>$1 2>&1
    sleep 0.05
done"""


@pytest.mark.soak("stopped_holder")
def test_stopped_holder() -> None:
    """The holder of a lock that is stopped for 30 s cannot overwrite its successor's data."""
    with Cluster() as cluster:
        node = cluster.nodes[0]
        holders: list[subprocess.Popen[str]] = []

        def hold(name: str) -> int:
            """The process ID of the program, once it has the lock."""
            words = ["lock", "run", "job", "--node", cluster.endpoints(), "--ttl", "10", "--"]
            command = [ASTERIAS, *words, "sh", "-c", PROGRAM, str(node.resp[1]), name]
            holder = subprocess.Popen(
                command, cwd=cluster.directory, stdout=subprocess.PIPE, text=True
            )
            holders.append(holder)
            assert holder.stdout
            program = int(holder.stdout.readline())
            poll(lambda: surely(node, "GET", "owner") == name.encode(), 60, f"a write of {name}")
            return program

        try:
            program = hold("first")
            signal_runner(holders[0].pid, program, signal.SIGSTOP)
            os.kill(program, signal.SIGSTOP)
            end = time.monotonic() + STOPPED_SECONDS
            hold("second")
            holders[1].terminate()
            holders[1].wait(60)
            cluster.divide(4)
            leader = cluster.leader("@locks")
            leader.kill()
            leader.start()
            cluster.wait_ready()
            time.sleep(max(end - time.monotonic(), 0))

            # The program wakes first, so that `lock run` cannot end it before it writes.
            replies = pathlib.Path(cluster.directory, "first")
            replies.write_text("")
            os.kill(program, signal.SIGCONT)
            poll(lambda: replies.read_text().count("FENCED") >= 20, 60, "refusals")
            equal(replies.read_text().count("OK"), 0, "writes of the stopped holder")
            signal_runner(holders[0].pid, program, signal.SIGCONT)
            equal(holders[0].wait(60), 4, "the exit code of a lost lock")
            equal(surely(node, "GET", "owner"), b"second", "the data")
        finally:
            for holder in holders:
                holder.kill()
                holder.wait()
    print(f"figure: a holder that was stopped for {STOPPED_SECONDS} s has changed nothing")
