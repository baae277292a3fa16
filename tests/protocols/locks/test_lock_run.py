"""asterias lock run and elect run, with real processes."""
import os
import pathlib
import pty
import signal
import subprocess

import pytest
from _background import Child
from _cli import asterias
from _cluster import ASTERIAS, run
from _locks import await_queue, lease, signal_runner, surely
from _tap import PATIENCE, poll

pytestmark = [pytest.mark.cluster(nodes=1), pytest.mark.timeout(180)]

# It tells its process ID, and writes its name with its token for each line that it reads.
WRITER = """echo $$; while read -r line; do
    redis-cli -p $0 ASTERIAS.FENCE "$ASTERIAS_LOCK" "$ASTERIAS_TOKEN" SET owner $1 | head -1
done"""
# It tells the process ID of a child.
PARENT = "sleep 600 & echo $!; wait"


def holding(node, verb, name, *options, script=WRITER, before=()):
    words = [verb, "run", "job", "--node", "%s:%d" % node.resp, *options]
    command = [*before, ASTERIAS, *words, "--", "sh", "-c", script, str(node.resp[1]), name]
    pipes = {"stdin": subprocess.PIPE, "stdout": subprocess.PIPE}
    return Child(command, text=True, bufsize=1, **pipes)


def write(process):
    process.stdin.write("\n")
    return process.stdout.readline().split()[0]


def runs(pid):
    return pathlib.Path(f"/proc/{pid}/fd/1").exists()


def await_end(pid):
    poll(lambda: not runs(pid), PATIENCE, f"process {pid} ends")


def test_a_stopped_holder_cannot_overwrite_the_data_of_its_successor(node):
    with holding(node, "lock", "first", "--ttl", "8") as first:
        program = int(first.stdout.readline())
        assert write(first) == "OK"
        signal_runner(first.pid, program, signal.SIGSTOP)
        with holding(node, "lock", "second", "--ttl", "600") as second:
            second.stdout.readline()
            assert (write(second), write(first)) == ("OK", "FENCED")
            assert surely(node, "GET", "owner") == b"second"
            signal_runner(first.pid, program, signal.SIGCONT)
            assert first.wait(PATIENCE) == 4
            await_end(program)
            second.stdin.close()
            assert second.wait(PATIENCE) == 0
    assert surely(node, "LOCK.DESCRIBE", "job") is None


def test_an_election_keeps_one_copy_running(node):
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
            assert second.wait(PATIENCE) == 128 + signal.SIGTERM
            await_end(successor)
        first.stdout.readline()
        assert write(first) == "OK"


def test_the_program_is_ended_when_no_node_answers(node):
    with holding(node, "lock", "only", "--ttl", "4") as holder:
        program = int(holder.stdout.readline())
        node.stop()
        await_end(program)
        node.carry_on()
        assert holder.wait(PATIENCE) == 4


@pytest.mark.parametrize("number", [signal.SIGKILL, signal.SIGSTOP])
def test_the_children_of_the_program_end_without_their_runner(cluster, number):
    with holding(cluster.nodes[0], "lock", "only", "--ttl", "4s", script=PARENT) as holder:
        child = int(holder.stdout.readline())
        holder.send_signal(number)
        await_end(child)


def test_the_lock_is_released_after_the_last_child_also_if_its_node_has_restarted(cluster, node):
    script = "timeout 600 sh -c 'echo $$; exec sleep 600' & read -r line; exit 7"
    with holding(node, "lock", "only", "--ttl", "600", script=script) as holder:
        child = int(holder.stdout.readline())
        cluster.restart(node)
        surely(node, "LOCK.DESCRIBE", "job")
        holder.stdin.close()
        assert (holder.wait(PATIENCE), runs(child)) == (7, False)
    assert surely(node, "LOCK.DESCRIBE", "job") is None


def test_each_signal_is_passed_on_unless_it_was_ignored(cluster):
    script = """for name in USR1 TERM; do trap "echo $name" $name; done
        echo ready; while :; do sleep 0.05; done"""
    options = {"script": script, "before": ["nohup"]}
    with holding(cluster.nodes[0], "lock", "only", "--ttl", "600", **options) as holder:
        assert holder.stdout.readline() == "ready\n"
        for name in "USR1", "TERM", "TERM":
            holder.send_signal(signal.SIGHUP)
            holder.send_signal(signal.Signals["SIG" + name])
            assert holder.stdout.readline() == name + "\n"


def test_the_program_can_ask_at_the_terminal(cluster):
    master, slave = pty.openpty()
    script = 'read -r line </dev/tty; echo "$line"'
    # A shell that leads its session gets the terminal that it opens.
    before = ["setsid", "-w", "sh", "-c", f'exec 3<>{os.ttyname(slave)} "$@"', "sh"]
    with holding(cluster.nodes[0], "lock", "only", script=script, before=before) as holder:
        os.write(master, b"secret\n")
        assert (holder.stdout.readline(), holder.wait(PATIENCE)) == ("secret\n", 0)
    os.close(master)
    os.close(slave)


def test_a_waiter_whose_login_is_refused_ends_at_once(node):
    surely(node, "LOCK.ACQUIRE", "job", lease(node))
    with holding(node, "lock", "waiter") as waiter, node.resp_client() as client:
        await_queue(node, "job", 1)
        client.call("ACL", "SETUSER", "default", "resetpass", ">correct horse battery")
        client.call("CLIENT", "KILL", "TYPE", "normal")
        assert waiter.wait(PATIENCE) == 5


def test_exit_codes(node):
    def code(name, *words):
        return run("lock", "run", name, "--node", "%s:%d" % node.resp, *words).returncode

    surely(node, "LOCK.ACQUIRE", "held", lease(node), "SHARED")
    assert code("free", "--ttl", 600, "--", "sh", "-c", "exit 7") == 7
    assert code("free", "--ttl", 600, "--", "/no/such/program") == 127
    assert code("free", "--ttl", "10min", "--", "/dev/null") == 126
    assert code("free", "--ttl", 600, "--", ASTERIAS, "config") == 0
    assert code("held", "--wait", 0, "--", "true") == 4
    assert code("held", "--shared", "--ttl", 600, "--", "true") == 0
    assert code("held", "--limit", 2, "--", "true") == 5
