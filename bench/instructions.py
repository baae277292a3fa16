"""The rows `instructions`: what one operation costs a node, beside Redis and beside a budget."""
import contextlib
import functools
import hashlib
import http.client
import pathlib
import random
import subprocess
import time
from collections.abc import Callable, Iterator

from _cluster import HOST, Cluster, Node, free_ports
from _resp import Error, Resp, encode
from _tap import PATIENCE, expect, poll
from callgrind import Callgrind, HeldClock, wait_until_idle
from measuring import Bench

KEYS, CLIENTS, PIPELINE, ROUNDS, SINGLE_CALLS = 20_000, 50, 16, 5, 100
VALUE = 64 * b"v"
SCRIPT = b"return redis.call('INCR', KEYS[1])"
# Each command is made from the number of an existing key or member, and from a new number.
COMMANDS: dict[str, Callable[[int, int], tuple[object, ...]]] = {
    "GET": lambda old, _: ("GET", f"text:{old}"),
    "SET": lambda old, _: ("SET", f"text:{old}", VALUE),
    "INCR": lambda old, _: ("INCR", f"count:{old}"),
    "RPUSH": lambda *_: ("RPUSH", "list", VALUE),
    "SADD of a new member": lambda _, new: ("SADD", "set", f"member:{new}"),
    "SADD of a present member": lambda old, _: ("SADD", "set", f"member:{old}"),
    "ZADD of a new score": lambda old, new: ("ZADD", "ranks", new % KEYS, f"member:{old}"),
    "EVALSHA": lambda old, _: ("EVALSHA", hashlib.sha1(SCRIPT).hexdigest(), 1, f"count:{old}"),
}
# In thousands, for the event loop of the build of `./dev up` on x86-64. Each is about a tenth
# above its count, so lower it when an operation becomes cheaper.
BUDGETS = {
    "GET": 4.7,
    "SET": 9.5,
    "INCR": 10.1,
    "RPUSH": 10.1,
    "SADD of a new member": 9.9,
    "SADD of a present member": 6.9,
    "ZADD of a new score": 19,
    "EVALSHA": 28,
    "AMQP publish": 92,
    "Kafka produce": 92,
    "etcd put": 75,
    "S3 GET of 4 KiB": 76,
}

Rounds = dict[str, Callable[[], int]]  # each sends some operations, and returns their number
Costs = dict[str, tuple[float, float]]  # of the event loop, and of all threads


@contextlib.contextmanager
def rounds_of_keys(address: tuple[str, int]) -> Iterator[Rounds]:
    chance = random.Random(0)

    def send_round(name: str) -> int:
        def command() -> bytes:
            return bytes(encode(*COMMANDS[name](chance.randrange(KEYS), chance.getrandbits(40))))

        texts = [b"".join(command() for _ in range(PIPELINE)) for _ in clients]
        for client, text in zip(clients, texts):
            client.send(text)
        for client in PIPELINE * clients:
            if isinstance(reply := client.reply(), Error):
                raise reply
        return CLIENTS * PIPELINE

    with contextlib.ExitStack() as stack:
        clients = [stack.enter_context(Resp(address, PATIENCE)) for _ in range(CLIENTS)]
        call = clients[0].call
        call("SCRIPT", "LOAD", SCRIPT)
        for part in (range(at, at + 100) for at in range(0, KEYS, 100)):
            call("MSET", *(word for n in part for word in (f"text:{n}", VALUE, f"count:{n}", n)))
            call("SADD", "set", *(f"member:{n}" for n in part))
            call("ZADD", "ranks", *(word for n in part for word in (n, f"member:{n}")))
        yield {name: functools.partial(send_round, name) for name in COMMANDS}


@contextlib.contextmanager
def rounds_of_other_ports(node: Node) -> Iterator[Rounds]:
    import _amqp
    import _kafka
    import etcd3

    def ask_s3(method: str, path: str, body: bytes | None = None) -> None:
        s3.request(method, path, body)
        response = s3.getresponse()
        expect(response.status == 200, repr(response.read()))

    def repeat(operation: Callable[[], object]) -> int:
        for _ in range(SINGLE_CALLS):
            operation()
        return SINGLE_CALLS

    with (
        contextlib.closing(http.client.HTTPConnection(HOST, node.s3[1], timeout=PATIENCE)) as s3,
        _amqp.connect(node.amqp, heartbeat=0) as amqp,
        _kafka.Wire(node) as kafka,
        etcd3.client(*node.etcd) as etcd,
    ):
        ask_s3("PUT", "/bench")
        ask_s3("PUT", "/bench/small", 64 * VALUE)
        channel = _amqp.confirming(amqp)
        channel.queue_declare("bench", durable=True)
        kafka.create(1, name="bench")
        batch = _kafka.batch(VALUE)
        operations: dict[str, Callable[[], object]] = {
            "AMQP publish": lambda: channel.basic_publish("", "bench", VALUE),
            "Kafka produce": lambda: expect(kafka.produce("bench", batch, 0)[0] == 0, "refused"),
            "etcd put": lambda: etcd.put("bench", VALUE),
            "S3 GET of 4 KiB": lambda: ask_s3("GET", "/bench/small"),
        }
        for operation in operations.values():
            operation()
        yield {name: functools.partial(repeat, one) for name, one in operations.items()}


def costs_of(rounds: Rounds, counter: Callgrind, settle: Callable[[], None]) -> Costs:
    def work(send_round: Callable[[], int]) -> None:
        for _ in range(ROUNDS):
            send_round()
        settle()

    costs = {}
    for name, send_round in rounds.items():
        operations = ROUNDS * send_round()
        settle()
        of_loop, of_all = counter.count(functools.partial(work, send_round))
        costs[name] = of_loop / operations, of_all / operations
    return costs


def of_asterias(program: str, folder: pathlib.Path) -> Costs:
    counter, clock = Callgrind(folder), HeldClock(folder)
    doors = dict.fromkeys(("amqp", "kafka", "etcd", "s3"), True)
    cluster = Cluster(1, options=["--command-timeout", "5min"], **doors)
    (node,) = cluster.nodes
    node.prefix, node.program = clock.prefix + counter.prefix, str(folder / "asterias")
    # The valgrind of Debian 12 fails on the debugging information of clang.
    subprocess.run(["strip", "--strip-debug", "-o", node.program, program], check=True)

    def settle() -> None:
        """Lets the engine write what it has collected."""
        assert node.process
        for _ in range(2):
            time.sleep(0.35)
            clock.advance(350)
            wait_until_idle(node.process.pid)

    with cluster, rounds_of_other_ports(node) as others, rounds_of_keys(node.resp) as keys:
        with clock.held():
            return costs_of(keys | others, counter, settle)


def of_redis(folder: pathlib.Path) -> Costs:
    counter, (port,) = Callgrind(folder), free_ports(1)
    line = [*counter.prefix, "redis-server", "--bind", HOST, "--port", str(port), "--hz", "1"]
    line += ["--save", "", "--appendonly", "yes", "--appendfsync", "always"]
    with subprocess.Popen(line, cwd=folder, stdout=subprocess.DEVNULL) as redis:
        try:
            poll(lambda: (folder / "appendonlydir").exists(), PATIENCE, "the start of Redis")
            with rounds_of_keys((HOST, port)) as rounds:
                return costs_of(rounds, counter, lambda: None)
        finally:
            redis.kill()


def instructions(bench: Bench) -> None:
    folder = pathlib.Path(bench.directory).absolute()
    ours = of_asterias(bench.options.program, folder / "counted")
    other = bench.options.other
    theirs = of_asterias(other, folder / "other") if other else of_redis(folder / "redis")
    for name, (of_loop, of_all) in ours.items():
        peer = theirs.get(name, (None, None))
        bench.table.row(f"{name}, instructions of the event loop", of_loop, peer[0])
        bench.table.row("  of all threads", of_all, peer[1])
    over = [name for name, most in BUDGETS.items() if ours[name][0] > 1000 * most]
    expect(not over, f"above their budgets in bench/instructions.py: {', '.join(over)}")
