"""Usage: worker.py LIBRARY ROLE NAME SERVERS. It runs in the Python that has the newer clients.

The role `produce` sends numbers to the topic LIBRARY.in until its input ends, and prints how many.
The role `copy` is a member of a group, and copies them to LIBRARY.out in transactions. It aborts
some on purpose, and prints a line for each."""
import contextlib
import itertools
import select
import signal
import sys
from collections.abc import Callable, Iterator
from typing import Any

import confluent_kafka  # type: ignore[import]
import kafka  # type: ignore[import]

PARTITIONS, PATIENCE, ABORTS_EVERY = 8, 120, 7
STALL_SECONDS = 30
Record = tuple[int, int, bytes]  # partition, offset and value


@contextlib.contextmanager
def bounded_wait() -> Iterator[None]:
    """kafka-python 2.3.0 drops a request of a transaction if it cannot connect to the coordinator
    (Sender._maybe_send_transactional_request), and then waits for the answer without a time-out."""

    def give_up(*_: Any) -> None:
        raise RuntimeError(f"a call has not returned in {STALL_SECONDS} s")

    signal.signal(signal.SIGALRM, give_up)
    signal.alarm(STALL_SECONDS)
    try:
        yield
    finally:
        signal.alarm(0)


class Confluent:
    def __init__(self, servers: str, transactional_id: str | None) -> None:
        self.common = {"bootstrap.servers": servers, "log_level": 2}
        own = {"transactional.id": transactional_id} if transactional_id else {}
        self.producer = confluent_kafka.Producer(self.common | {"enable.idempotence": True} | own)
        self.failures: list[Any] = []

    def patiently(self, call: Callable[..., Any], *arguments: Any) -> None:
        while True:
            try:
                call(*arguments, PATIENCE)
                return
            except confluent_kafka.KafkaException as error:
                if not error.args[0].retriable():
                    raise

    def join(self, topic: str) -> None:
        self.topic = topic
        self.patiently(self.producer.init_transactions)
        own = {"group.id": topic, "auto.offset.reset": "earliest", "enable.auto.commit": False}
        self.consumer = confluent_kafka.Consumer(self.common | own | {"session.timeout.ms": 10_000})
        self.consumer.subscribe([topic])

    def poll(self) -> list[Record]:
        found = self.consumer.consume(200, 0.2)
        return [(one.partition(), one.offset(), one.value()) for one in found if not one.error()]

    def send(self, topic: str, partition: int, value: bytes) -> None:
        def note(error: Any, _: Any) -> None:
            self.failures += [error] if error else []

        self.producer.produce(topic, value, partition=partition, on_delivery=note)

    def flush(self) -> None:
        if self.producer.flush(PATIENCE) or self.failures:
            raise RuntimeError(f"records are not acknowledged: {self.failures[:1]}")

    def end(self, offsets: dict[int, int], commits: bool) -> None:
        places = [confluent_kafka.TopicPartition(self.topic, *one) for one in offsets.items()]
        member = self.consumer.consumer_group_metadata()
        self.patiently(self.producer.send_offsets_to_transaction, places, member)
        own = self.producer
        self.patiently(own.commit_transaction if commits else own.abort_transaction)

    def leave(self) -> None:
        self.consumer.close()


class KafkaPython:
    def __init__(self, servers: str, transactional_id: str | None) -> None:
        self.servers = servers.split(",")
        self.producer = kafka.KafkaProducer(
            bootstrap_servers=self.servers,
            enable_idempotence=True,
            transactional_id=transactional_id,
        )
        self.sent: list[Any] = []
        self.patience = STALL_SECONDS if transactional_id else PATIENCE

    def join(self, topic: str) -> None:
        self.topic = topic
        with bounded_wait():
            self.producer.init_transactions()
        self.consumer = kafka.KafkaConsumer(
            topic,
            bootstrap_servers=self.servers,
            group_id=topic,
            auto_offset_reset="earliest",
            enable_auto_commit=False,
            isolation_level="read_committed",
        )

    def poll(self) -> list[Record]:
        found = self.consumer.poll(200, 200).values()
        return [(one.partition, one.offset, one.value) for some in found for one in some]

    def send(self, topic: str, partition: int, value: bytes) -> None:
        self.sent.append(self.producer.send(topic, value, partition=partition))

    def flush(self) -> None:
        while self.sent:
            self.sent.pop().get(self.patience)

    def end(self, offsets: dict[int, int], commits: bool) -> None:
        places = {
            kafka.TopicPartition(self.topic, partition): kafka.OffsetAndMetadata(offset, "", -1)
            for partition, offset in offsets.items()
        }
        with bounded_wait():
            self.producer.send_offsets_to_transaction(places, self.topic)
            (self.producer.commit_transaction if commits else self.producer.abort_transaction)()

    def leave(self) -> None:
        self.consumer.close(autocommit=False)


def has_input_ended(wait: float = 0) -> bool:
    return bool(select.select([sys.stdin], [], [], wait)[0])


def produce(client: Confluent | KafkaPython, library: str) -> None:
    count = 0
    while not has_input_ended(0.1):
        for number in range(count, count + 5 * PARTITIONS):
            client.send(f"{library}.in", number % PARTITIONS, b"%d" % number)
        client.flush()
        count += 5 * PARTITIONS
    print(count)


def copy(client: Confluent | KafkaPython, library: str) -> None:
    client.join(f"{library}.in")
    turns = itertools.count(1)
    try:
        while not has_input_ended():
            if not (records := client.poll()):
                continue
            for commits in [False, True] if next(turns) % ABORTS_EVERY == 0 else [True]:
                client.producer.begin_transaction()
                for partition, _, value in records:
                    client.send(f"{library}.out", partition, value)
                client.flush()
                client.end({partition: offset + 1 for partition, offset, _ in records}, commits)
                print("committed" if commits else "aborted", flush=True)
    finally:
        client.leave()


def main() -> None:
    library, role, name, servers = sys.argv[1:]
    make: type[Confluent] | type[KafkaPython]
    make = Confluent if library == "confluent-kafka" else KafkaPython
    if role == "produce":
        produce(make(servers, None), library)
        return
    # After a failure, the next epoch aborts the transaction, and the group has the offsets.
    while not has_input_ended():
        try:
            copy(make(servers, name), library)
        except (confluent_kafka.KafkaException, kafka.errors.KafkaError, RuntimeError) as error:
            print(f"{name} begins again: {error!r}", file=sys.stderr)
            print("restarted", flush=True)


if __name__ == "__main__":
    main()
