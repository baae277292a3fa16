"""What the tests of locks share."""
import contextlib
import os
import time

from _resp import Error, encode
from _tap import PATIENCE, poll
from _usage import paths_in

LONG = 600_000  # a lease that no test outlasts


def surely(node, *words):
    """The reply, or a lasting error, of a command that may be repeated."""
    deadline = time.monotonic() + PATIENCE
    while True:
        with node.resp_client() as client:
            client.send(encode(*words))
            reply = client.reply()
        passes = isinstance(reply, Error) and reply.code in ("TRYAGAIN", "CLUSTERDOWN", "UNKNOWN")
        if not passes or time.monotonic() > deadline:
            return reply


def code_of(reply):
    return reply.code if isinstance(reply, Error) else reply


def fields(reply):
    return dict(zip(map(bytes.decode, reply[::2]), reply[1::2]))


def lease(node, time_to_live=LONG, label=""):
    granted = surely(node, "LEASE.GRANT", time_to_live, "LABEL", label)
    assert isinstance(granted, bytes), granted
    return granted


def next_token(node, name):
    """The token of a holder that has come and gone."""
    holder = lease(node)
    token = surely(node, "LOCK.ACQUIRE", name, holder)
    surely(node, "LEASE.REVOKE", holder)
    assert isinstance(token, bytes), token
    return token


def leader_first(cluster, keyspace):
    leader = cluster.leader(keyspace)
    return sorted(cluster.nodes, key=lambda node: node is not leader)


def await_queue(node, name, length):
    def waiting():
        return fields(surely(node, "LOCK.DESCRIBE", name) or []).get("waiting")

    poll(lambda: waiting() == length, PATIENCE, f"{length} wait for {name}")


def signal_runner(runner, program, number):
    """Signals a `lock run` and its guardian but not its program, as no real pause would."""
    for stat in paths_in("/proc", "[0-9]*/stat"):
        with contextlib.suppress(OSError):
            pid, parent = int(stat.parent.name), int(stat.read_text().rpartition(")")[2].split()[1])
            if runner in (pid, parent) and pid != program:
                os.kill(pid, number)
