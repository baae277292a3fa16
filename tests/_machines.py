"""The loss of a whole machine: of a node in a network namespace, with all its programs."""
import contextlib
import os
import signal
from collections.abc import Iterator

import _sandbox
from _cluster import Node
from _sql import Site, family_of


def send(pids: list[int], number: signal.Signals) -> None:
    for pid in pids:
        with contextlib.suppress(ProcessLookupError):
            os.kill(pid, number)


@contextlib.contextmanager
def lost(site: Site, network: _sandbox.Network, node: Node, how: str) -> Iterator[None]:
    assert node.process
    family = family_of(node.process.pid)
    site.away = [node]
    if how == "killed":
        send(family, signal.SIGKILL)
        node.kill()
    elif how == "cut off":
        for other in set(site.nodes) - {node}:
            network.cut(node.index, other.index)
    else:  # the second process is the worker, which ends the sandbox of a node that was stopped
        send(family if how == "stopped" else family[2:], signal.SIGSTOP)
    yield
    network.heal()
    node.start() if how == "killed" else send(family, signal.SIGCONT)
    site.cluster.wait_ready()
    site.away = []
