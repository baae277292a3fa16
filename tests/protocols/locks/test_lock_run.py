"""asterias lock run and elect run, with real processes."""
import contextlib
import os
import pathlib
import signal
import subprocess

import pytest
from _cluster import ASTERIAS, run
from _locks import asterias, await_queue, lease, surely
from _tap import poll

pytestmark = pytest.mark.cluster(nodes=1)

# It tells its process ID, and writes its name with its token for each line that it reads.
WRITER = """echo $$; while read -r line; do
    redis-cli -p $0 ASTERIAS.FENCE "$ASTERIAS_LOCK" "$ASTERIAS_TOKEN" SET owner $1 | head -1
done"""


@contextlib.contextmanager
def holding(node, verb, name, *options):
    words = [verb, "run", "job", "--node", "%s:%d" % node.resp, *options]
    command = [ASTERIAS, *words, "--", "sh", "-c", WRITER, str(node.resp[1]), name]
    pipes = {"stdin": subprocess.PIPE, "stdout": subprocess.PIPE}
    with subprocess.Popen(command, text=True, bufsize=1, **pipes) as process:
        try:
            yield process
        finally:
            process.kill()


def write(process):
    process.stdin.write("\n")
    return process.stdout.readline().split()[0]


def await_end(pid):
    poll(lambda: not pathlib.Path(f"/proc/{pid}/fd/0").exists(), 60, f"process {pid} ends")


def test_a_stopped_holder_cannot_overwrite_the_data_of_its_successor(cluster):
    node = cluster.nodes[0]
    with holding(node, "lock", "first", "--ttl", "8") as first:
        program = int(first.stdout.readline())
        first.send_signal(signal.SIGSTOP)
        assert write(first) == "OK"
        with holding(node, "lock", "second", "--ttl", "600") as second:
            second.stdout.readline()
            assert (write(second), write(first)) == ("OK", "FENCED")
            assert surely(node, "GET", "owner") == b"second"
            first.send_signal(signal.SIGCONT)
            assert first.wait(60) == 4
            await_end(program)
            second.stdin.close()
            assert second.wait(60) == 0
    assert surely(node, "LOCK.DESCRIBE", "job") is None


def test_an_election_keeps_one_copy_running(cluster):
    node = cluster.nodes[0]
    with holding(node, "elect", "first", "--value", "here") as first:
        program = int(first.stdout.readline())
        assert surely(node, "ELECTION.LEADER", "job")[3] == b"here"
        with holding(node, "elect", "second") as second:
            await_queue(node, "job", 1)
            asterias(node, "lock", "revoke", "job")
            successor = int(second.stdout.readline())
            await_end(program)
            await_queue(node, "job", 1)  # it stands again
            os.kill(second.pid, signal.SIGTERM)
            assert second.wait(60) == 128 + signal.SIGTERM
            await_end(successor)
        first.stdout.readline()
        assert write(first) == "OK"


def test_the_program_is_ended_when_no_node_answers(cluster):
    node = cluster.nodes[0]
    with holding(node, "lock", "only", "--ttl", "4") as holder:
        program = int(holder.stdout.readline())
        node.stop()
        await_end(program)
        node.carry_on()
        assert holder.wait(60) == 4


def test_exit_codes(cluster):
    node = cluster.nodes[0]

    def code(name, *words):
        return run("lock", "run", name, "--node", "%s:%d" % node.resp, *words).returncode

    surely(node, "LOCK.ACQUIRE", "held", lease(node), "SHARED")
    assert code("free", "--ttl", 600, "--", "sh", "-c", "exit 7") == 7
    assert code("free", "--ttl", 600, "--", "/no/such/program") == 127
    assert code("held", "--wait", 0, "--", "true") == 4
    assert code("held", "--shared", "--ttl", 600, "--", "true") == 0
    assert code("held", "--limit", 2, "--", "true") == 5
