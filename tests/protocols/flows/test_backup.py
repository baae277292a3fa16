"""Flows that are under way while a backup is made."""
import pytest
from _background import beside
from _cli import asterias
from _flows import ended, start
from _locks import surely
from _tap import PATIENCE, poll

STEPS = 4 * [{"transaction": [["INCR", "n:${run.id}"]]}, {"sleep": "20ms"}]


@pytest.mark.cluster(nodes=1)
def test_a_backup_of_running_flows_neither_loses_nor_repeats_a_step(
    cluster, start_cluster, tmp_path
):
    node, started = cluster.nodes[0], []

    def keep_starting(is_saved):
        while not is_saved.is_set():
            for _ in range(10):
                start(node, "f", *STEPS, run=str(len(started)))
                started.append(len(started))
            ended(node, "f", started[-10])

    with beside(keep_starting):
        poll(lambda: len(started) > 10, PATIENCE, "the first runs")
        asterias(node, "backup", tmp_path / "backups")
    other = start_cluster(nodes=1).nodes[0]
    asterias(other, "restore", tmp_path / "backups")
    saved = [n for n in started if isinstance(surely(other, "FLOW.SHOW", "f", n), bytes)]
    assert len(saved) > 10 and {ended(other, "f", n)["state"] for n in saved} == {"completed"}
    counts = surely(other, "MGET", *(f"n:{n}" for n in started))
    assert counts == [b"4" if n in saved else None for n in started]
