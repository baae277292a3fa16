"""What bullmq.py and rq_suite.py share: a suite runs against one partition and against eight, and
the second run may fail no test that the first one passes."""
import asyncio
import contextlib
import multiprocessing
import pathlib
import socket
import subprocess
import sys
import urllib.parse

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parent.parent))

import _sandbox
from _background import Child
from _cluster import HOST, ROOT, Cluster
from _resp import encode
from _secure import SecureCluster
from _table import record
from _tap import poll

PORT = 6379  # both suites expect it


def is_listening():
    with socket.socket() as probe:
        return probe.connect_ex((HOST, PORT)) == 0


async def relay(address, tls, password):
    """The suites cannot log in, so this opens TLS and sends the password for each connection."""
    tasks = []  # the event loop has only weak references

    async def copy(reader, writer):
        with contextlib.suppress(OSError), contextlib.closing(writer):
            while data := await reader.read(1 << 16):
                writer.write(data)
                await writer.drain()

    async def serve(from_client, to_client):
        tasks.append(asyncio.current_task())
        from_node, to_node = await asyncio.open_connection(*address, ssl=tls)
        to_node.write(encode("AUTH", password))
        assert await from_node.readline() == b"+OK\r\n"
        await asyncio.gather(copy(from_client, to_node), copy(from_node, to_client))

    await (await asyncio.start_server(serve, HOST, PORT)).serve_forever()


@contextlib.contextmanager
def application(nodes):
    with SecureCluster(nodes=nodes) as cluster:
        url = cluster.operator.asks("app", "create", "suite")["variables"]["REDIS_URL"]
        way = cluster.nodes[0].resp, cluster.login.tls, urllib.parse.urlsplit(url).password
        child = multiprocessing.get_context("fork").Process(target=lambda: asyncio.run(relay(*way)))
        child.start()
        try:
            poll(is_listening, 30, "the relay listens")
            yield
        finally:
            child.kill()
            child.join()
        cluster.expect_alive()


@contextlib.contextmanager
def server(layout, nodes):
    """`layout` is a number of partitions, "app" or "redis"."""
    if layout == "app":
        with application(nodes):
            yield
        return
    if layout == "redis":
        with Child(["redis-server", "--port", str(PORT), "--save", ""], stdout=subprocess.DEVNULL):
            poll(is_listening, 30, "Redis listens")
            yield
        return
    cluster = Cluster(nodes=nodes)
    cluster.nodes[0].resp = (HOST, PORT)
    with cluster:
        if layout != "1":
            cluster.divide(int(layout))
        yield
        cluster.expect_alive()


def options(name, needed, usage):
    found = {name: "", "against": "1,8", "only": "", "nodes": "3"}
    for option, _, value in (argument.partition("=") for argument in sys.argv[1:]):
        if option not in found:
            sys.exit(usage)
        found[option] = value
    numbers = set(found["against"].split(",")) - {"app", "redis"} | {found["nodes"]}
    if not all(number.isdigit() for number in numbers):
        sys.exit(usage)
    if not pathlib.Path(found[name], needed).exists():
        sys.exit(f"there is no {found[name]}/{needed}\n\n{usage}")
    return found


def compare(name, title, needed, usage, run):
    """`run(checkout, only, output)` returns for each test whether it has passed. It writes to files
    whose names begin with `output`."""
    found = options(name, needed, usage)
    try:
        _sandbox.enter()
    except _sandbox.Unavailable as error:
        sys.exit(f"the tests need a network namespace: {error}")
    folder = ROOT / "build/compat" / name
    folder.mkdir(parents=True, exist_ok=True)
    first, is_worse = None, False
    for layout in found["against"].split(","):
        with server(layout, int(found["nodes"])):
            results = run(pathlib.Path(found[name]).resolve(), found["only"], folder / layout)
        first = results if first is None else first
        for test in sorted({*first, *results}):
            if not results.get(test):
                is_worse |= first.get(test, False)
                print("failed", "only here:" if first.get(test) else "in the first run:", test)
        passed = sum(results.values())
        print(f"{title} against {layout}: {passed} of {len(results)} passed", flush=True)
        is_worse |= passed == 0
        if layout in ("1", "8") and not found["only"] and found["nodes"] == "3":
            row = f"{title}, one partition" if layout == "1" else f"{title}, 8 partitions"
            record(ROOT / "docs/compatibility.md", row, passed, len(results))
    if is_worse:
        sys.exit("a run has passed no test, or has failed tests that the first run passes")
