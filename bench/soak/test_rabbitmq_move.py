"""asterias import amqp:// moves the backlog of a RabbitMQ while a client publishes, and is killed
several times. Afterwards, RabbitMQ's Shovel takes messages back."""
import base64
import functools
import json
import pathlib
import subprocess
import threading
import time
import urllib.request

import pika
import pytest
from _amqp import Channel, await_depth, confirming, connect, depth, drain, put
from _background import Child, beside, counts_until
from _cli import CHECK_FAILED, line_of, told
from _cluster import Cluster
from _tap import poll
from rabbitmq import Rabbit
from soak.claims import Claims

PATIENCE, KILLS, BATCH = 300, 3, 500
# Only the messages of the queue `named` have message IDs.
QUEUES: dict[str, dict[str, object]] = {
    "classic": {},
    "named": {"x-queue-type": "quorum"},
    "quorum": {"x-queue-type": "quorum"},
    "ranked": {"x-max-priority": 5},
}


def put_through_api(rabbit: Rabbit, path: str, **body: object) -> None:
    login = "Basic " + base64.b64encode(b"guest:guest").decode()
    headers = {"Authorization": login, "Content-Type": "application/json"}
    url = f"http://127.0.0.1:{rabbit.http_ports[0]}/api/{path}"
    request = urllib.request.Request(url, json.dumps(body).encode(), headers, method="PUT")
    urllib.request.urlopen(request, timeout=PATIENCE).close()


def priority_of(queue: str, number: int, backlog: int) -> int:
    """Later messages have the lowest priority, so that they overtake no message."""
    return number % 3 if queue == "ranked" and number < backlog else 0


def publish(channel: Channel, number: int, backlog: int) -> None:
    for queue in QUEUES:
        properties = pika.BasicProperties(
            delivery_mode=2,
            priority=priority_of(queue, number, backlog),
            message_id=str(number) if queue == "named" else None,
            headers={"z": number, "a": "text"},
        )
        channel.basic_publish("shop", f"{queue}.{number}", b"%-1000d" % number, properties)


def prepare(rabbit: Rabbit, channel: Channel, backlog: int) -> None:
    put_through_api(rabbit, "users/mover", password="secret", tags="policymaker")
    put_through_api(rabbit, "permissions/%2F/mover", configure=".*", write=".*", read=".*")
    for kind in ("policies", "operator-policies"):
        limit = {"pattern": "^classic$", "apply-to": "queues", "definition": {"max-length": 10**7}}
        put_through_api(rabbit, f"{kind}/%2F/long", **limit)
    channel.exchange_declare("shop", "topic", durable=True)
    channel.queue_declare("log", durable=True, arguments={"x-queue-type": "stream"})
    channel.queue_declare("own", exclusive=True)
    for queue, arguments in QUEUES.items():
        channel.queue_declare(queue, durable=True, arguments=arguments)
        channel.queue_bind(queue, "shop", f"{queue}.*")
    for number in range(backlog):
        publish(channel, number, backlog)
    for queue in QUEUES:
        poll(functools.partial(has_at_least, channel, [queue], backlog), PATIENCE, "the backlog")


def has_at_least(channel: Channel, queues: list[str], count: int) -> bool:
    return sum(depth(channel, queue) for queue in queues) >= count


def publish_until(rabbit: Rabbit, backlog: int, stop: threading.Event) -> int:
    """Returns how many messages each queue has received in all."""
    total = backlog
    with connect(rabbit.addresses()[0]) as connection:
        channel = confirming(connection)
        for turn in counts_until(stop):
            publish(channel, backlog + turn, backlog)
            total += 1
    return total


def received(channel: Channel, queue: str) -> list[int]:
    """Takes all messages, checks each one, and returns their numbers."""
    numbers: list[int] = []
    count = depth(channel, queue)
    for method, properties, body in channel.consume(queue, auto_ack=True):
        number = int(body)
        assert (method.exchange, method.routing_key) == ("shop", f"{queue}.{number}")
        assert properties.headers["z"] == number and properties.delivery_mode == 2
        numbers.append(number)
        if len(numbers) == count:
            break
    channel.cancel()
    return numbers


@pytest.mark.soak("rabbitmq_move")
@pytest.mark.cluster(amqp=True)
def test_rabbitmq_move(cluster: Cluster, claims: Claims, backlog: int = 25_000) -> None:
    """No message of a RabbitMQ is lost or out of order, although the import is killed."""
    node = cluster.nodes[0]
    with Rabbit(1, plugins=("rabbitmq_management", "rabbitmq_shovel")) as rabbit:
        old = connect(rabbit.addresses()[0]).channel()
        prepare(rabbit, old, backlog)
        exported = pathlib.Path(cluster.directory, "definitions.json")
        rabbit.control("export_definitions", str(exported))
        result = told(node, "import", exported, code=CHECK_FAILED)
        with claims.claim("the definitions leave out only the stream and the user guest"):
            assert sorted(one["name"] for one in result["problems"]) == ["guest", "log"], result
            assert [result[kind] for kind in ("policies", "operator_policies", "users")] == [1] * 3
        new = confirming(connect(node.amqp, "mover", "secret"))

        password = pathlib.Path(cluster.directory, "password")
        password.write_text("secret")
        words = ["import", "amqp://mover@%s:%d" % rabbit.addresses()[0]]
        words += ["--source-password-file", str(password)]
        words += ["--management", f"http://127.0.0.1:{rabbit.http_ports[0]}"]
        line, start = line_of(node, *words, "--follow", "--json"), time.monotonic()
        with beside(functools.partial(publish_until, rabbit, backlog)) as (publisher,):
            for kill in range(1, KILLS + 1):
                with Child(line):
                    moved = functools.partial(has_at_least, new, list(QUEUES), kill * backlog)
                    poll(moved, PATIENCE, "a part of the backlog")
        total = publisher.result()
        with Child(line, stdout=subprocess.PIPE) as last:
            publish(confirming(old.connection), total, backlog)  # only this import can move it
            total += 1
            poll(lambda: not has_at_least(old, list(QUEUES), 1), PATIENCE, "empty queues")
            last.terminate()
            result = json.loads(last.communicate(timeout=PATIENCE)[0])
        seconds = time.monotonic() - start
        print(f"{total * len(QUEUES)} messages of 1,000 bytes in {seconds:.1f} s, with the kills")

        with claims.claim("it catches up, and leaves out the stream and the exclusive queue"):
            assert last.returncode == 0 and result["caught_up"], result
            assert [one["name"] for one in result["left_out"]] == ["log", "own"], result
        with claims.claim("--compare finds no difference"):
            assert told(node, *words, "--compare")["equal"]
        duplicates = 0
        for queue in QUEUES:
            with claims.claim(f"{queue} has every message in its order"):
                numbers = received(new, queue)
                wanted = sorted((-priority_of(queue, n, backlog), n) for n in range(total))
                assert list(dict.fromkeys(numbers)) == [number for _, number in wanted]
                print(f"{queue}: {len(numbers) - total} duplicates")
                duplicates += len(numbers) - total
        with claims.claim("each kill duplicates at most one batch"):
            assert duplicates <= KILLS * BATCH

        with claims.claim("the shovel of the manual takes messages back"):
            bodies = [str(number) for number in range(100)]
            put(new, "classic", *bodies)
            shovel: dict[str, object] = {"src-uri": "amqp://mover:secret@%s:%d" % node.amqp}
            shovel |= {"dest-uri": "amqp://", "ack-mode": "on-confirm"}
            shovel |= {"src-queue": "classic", "src-predeclared": True}
            shovel |= {"dest-queue": "classic", "dest-predeclared": True}
            rabbit.control("set_parameter", "shovel", "back", json.dumps(shovel))
            await_depth(old, "classic", len(bodies))
            assert drain(old, "classic") == bodies
