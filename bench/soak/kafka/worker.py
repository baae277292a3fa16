"""Usage: worker.py LIBRARY ROLE NAME SERVERS. It runs in a Python that has that library.

The role `produce` sends numbers to the topic LIBRARY.in until its input ends, and prints how many.
The role `copy` is a member of a group, and copies them to LIBRARY.out in transactions. It aborts
some on purpose, and prints a line for each."""
import asyncio
import contextlib
import itertools
import logging
import select
import signal
import sys
from collections.abc import Awaitable, Callable, Iterator
from typing import Any

# aiokafka is installed in another environment than the other two libraries.
with contextlib.suppress(ImportError):
    import aiokafka  # type: ignore[import]
with contextlib.suppress(ImportError):
    import confluent_kafka  # type: ignore[import]
    import kafka  # type: ignore[import]

PARTITIONS, PATIENCE, ABORTS_EVERY = 8, 120, 7
STALL_SECONDS = 15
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
    GROUP_SETTINGS: dict[str, Any] = {"session.timeout.ms": 10_000}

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
        self.consumer = confluent_kafka.Consumer(self.common | own | self.GROUP_SETTINGS)
        self.consumer.subscribe([topic])

    def begin(self) -> None:
        self.producer.begin_transaction()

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


class ConfluentConsumerProtocol(Confluent):
    GROUP_SETTINGS = {"group.protocol": "consumer"}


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

    def begin(self) -> None:
        self.producer.begin_transaction()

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


class AioKafka:
    """The library's background tasks run only during a call. aiokafka 0.10.0 never looks for a new
    coordinator if it cannot connect to the old one, so a transaction can stall."""

    def __init__(self, servers: str, transactional_id: str | None) -> None:
        self.servers = servers
        self.patience = STALL_SECONDS if transactional_id else PATIENCE
        self.loop = asyncio.new_event_loop()
        logging.disable()  # the library logs each failed connection
        self.sent: list[Any] = []
        own = {"enable_idempotence": True, "transactional_id": transactional_id}
        self.producer = self.wait(self.start(aiokafka.AIOKafkaProducer, **own))

    def wait(self, work: Awaitable[Any]) -> Any:
        return self.loop.run_until_complete(asyncio.wait_for(work, self.patience))

    async def start(self, kind: Any, *topics: str, **settings: Any) -> Any:
        client = kind(*topics, bootstrap_servers=self.servers, **settings)
        await client.start()
        return client

    def join(self, topic: str) -> None:
        self.topic = topic
        own = {"group_id": topic, "auto_offset_reset": "earliest", "enable_auto_commit": False}
        own["isolation_level"] = "read_committed"
        self.consumer = self.wait(self.start(aiokafka.AIOKafkaConsumer, topic, **own))

    def begin(self) -> None:
        self.wait(self.producer.begin_transaction())

    def poll(self) -> list[Record]:
        found = self.wait(self.consumer.getmany(timeout_ms=200, max_records=200)).values()
        return [(one.partition, one.offset, one.value) for some in found for one in some]

    def send(self, topic: str, partition: int, value: bytes) -> None:
        self.sent.append(self.wait(self.producer.send(topic, value, partition=partition)))

    def flush(self) -> None:
        while self.sent:
            self.wait(self.sent.pop())

    def end(self, offsets: dict[int, int], commits: bool) -> None:
        places = {aiokafka.TopicPartition(self.topic, one): offsets[one] for one in offsets}
        own = self.producer
        self.wait(own.send_offsets_to_transaction(places, self.topic))
        self.wait(own.commit_transaction() if commits else own.abort_transaction())

    def leave(self) -> None:
        self.wait(self.consumer.stop())


Client = Confluent | KafkaPython | AioKafka
CLIENTS: dict[str, Callable[[str, str | None], Client]] = {
    "confluent-kafka": Confluent,
    "confluent-kafka-848": ConfluentConsumerProtocol,
    "kafka-python": KafkaPython,
    "aiokafka": AioKafka,
}


def has_input_ended(wait: float = 0) -> bool:
    return bool(select.select([sys.stdin], [], [], wait)[0])


def produce(client: Client, library: str) -> None:
    count = 0
    while not has_input_ended(0.1):
        for number in range(count, count + 5 * PARTITIONS):
            client.send(f"{library}.in", number % PARTITIONS, b"%d" % number)
        client.flush()
        count += 5 * PARTITIONS
    print(count)


def copy(client: Client, library: str, name: str) -> None:
    client.join(f"{library}.in")
    turns = itertools.count(1)
    try:
        while not has_input_ended():
            if not (records := client.poll()):
                continue
            for commits in [False, True] if next(turns) % ABORTS_EVERY == 0 else [True]:
                client.begin()
                for partition, _, value in records:
                    client.send(f"{library}.out", partition, value)
                client.flush()
                client.end({partition: offset + 1 for partition, offset, _ in records}, commits)
                print("committed" if commits else "aborted", name, flush=True)
    finally:
        client.leave()


def main() -> None:
    library, role, name, servers = sys.argv[1:]
    make = CLIENTS[library]
    if role == "produce":
        produce(make(servers, None), library)
        return
    # After a failure, the next epoch aborts the transaction, and the group has the offsets.
    while not has_input_ended():
        try:
            copy(make(servers, name), library, name)
        except Exception as error:  # the libraries have no common type of error
            print(f"{name} begins again: {error!r}", file=sys.stderr)
            print("restarted", name, flush=True)


if __name__ == "__main__":
    main()
