"""Transactions over partitions under faults."""
import itertools
import os
import time

import pytest
from _moves import PHASES
from _transactions import OPTIONS, Trial

pytestmark = pytest.mark.cluster(keyspaces=["bank"], options=OPTIONS)


def test_clients_and_a_backup_see_one_order_while_partitions_move_and_nodes_fail(cluster, seed):
    trial = Trial(cluster, seed)
    with trial.clients.running():
        trial.kill_the_mover(trial.prng.choice(PHASES))
        trial.back_up()
        trial.stop_a_node()
    trial.judge()


@pytest.mark.soak("transactions")
def test_there_is_one_order_after_a_kill_in_each_phase_of_a_move(cluster, seed):
    """real nodes are strictly serializable over 16 partitions through moves, kills and a backup"""
    trial, end = Trial(cluster, seed), time.monotonic() + int(os.environ.get("SECONDS_LEAST", 120))
    others = [trial.stop_a_node, trial.back_up, trial.kill_a_node]
    between = itertools.chain(others, [trial.add_a_node], itertools.cycle(others))
    with trial.clients.running():
        for number, phase in enumerate(itertools.cycle(PHASES)):
            if number >= len(PHASES) and time.monotonic() > end:
                break
            trial.kill_the_mover(phase)
            next(between)()
    trial.judge()
    fates = trial.clients.history.fates
    counts = ", ".join(f"{count} {what}" for what, count in sorted(trial.counts.items()))
    print(f"figure: {fates['ok']} answered, {fates['unknown']} unknown; {counts}")
