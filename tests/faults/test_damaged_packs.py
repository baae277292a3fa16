"""Damage to the files of topics and files reaches no client, and is mended without a person."""
import os
import pathlib

import pytest
from _cli import asterias, finished
from _cluster import PATIENT
from _damage import flip
from _locks import surely
from _tap import PATIENCE, SHORT_PATIENCE, poll

MIB = 2**20


def tear(path):
    os.truncate(path, path.stat().st_size // 2)


HARMS = [lambda path: flip(path, 1000), tear, pathlib.Path.unlink]


def packs_of(node):
    return sorted(pathlib.Path(node.data, "engine/bulk").glob("*.pack"))


def chunks_of(node):
    return sorted(path.read_bytes()[:MIB] for path in packs_of(node))


@pytest.mark.long
def test_a_flipped_a_torn_and_a_missing_pack_are_replaced(start_cluster):
    cluster = start_cluster(options=PATIENT)
    healthy, victim, _ = cluster.nodes
    content = os.urandom(3 * MIB)
    chunks = sorted(content[at : at + MIB] for at in range(0, len(content), MIB))
    surely(healthy, "FILE.CREATE", "b")
    surely(healthy, "FILE.PUT", "b/file", content)
    asterias(healthy, "verify")  # so every replica has applied everything
    assert victim.terminate(SHORT_PATIENCE) == 0
    for harm, path in zip(HARMS, packs_of(victim), strict=True):
        harm(path)
    cluster.revive(victim)

    assert surely(victim, "FILE.GET", "b/file") == content
    poll(lambda: finished(healthy, "verify").returncode == 0, PATIENCE, "equal replicas")
    poll(lambda: chunks_of(victim) == chunks, PATIENCE, "whole packs")
    assert surely(victim, "FILE.GET", "b/file") == content
    cluster.expect_alive()
