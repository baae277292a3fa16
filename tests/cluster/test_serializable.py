"""Transactions over partitions under faults. The long form is ./dev soak transactions."""
import pytest
from _moves import PHASES
from _transactions import OPTIONS, Trial


@pytest.mark.cluster(keyspaces=["bank"], options=OPTIONS)
def test_clients_and_a_backup_see_one_order_while_partitions_move_and_nodes_fail(cluster, seed):
    trial = Trial(cluster, seed)
    with trial.clients.running():
        trial.kill_the_mover(trial.prng.choice(PHASES))
        trial.back_up()
        trial.stop_a_node()
    trial.judge()
