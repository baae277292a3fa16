"""Compares the AMQP port with RabbitMQ by the random sequences of amqp_sequences.py.
With `--set shards=2`, the queues lie in several groups."""
import pytest
from _cluster import Cluster
from _tap import equal
from rabbitmq import Rabbit
from soak.amqp_sequences import report


@pytest.mark.soak("amqp_sequences")
def test_sequences(first: int = 0, seeds: int = 100, length: int = 60, shards: int = 1) -> None:
    """Random sequences of AMQP methods get the same answers from RabbitMQ and from three nodes."""
    different = []
    with Cluster(shards=shards, amqp=True) as cluster, Rabbit(1) as rabbit:
        for seed in range(first, first + seeds):
            node = cluster.nodes[seed % len(cluster.nodes)]
            if text := report([rabbit.addresses()[0], node.amqp], seed, length):
                print(text, flush=True)
                different.append(seed)
        cluster.expect_alive()
    print(f"figure: {len(different)} of {seeds} sequences of {length} steps differ from RabbitMQ")
    equal(different, [], "seeds with a difference")
