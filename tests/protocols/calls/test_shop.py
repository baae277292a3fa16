"""examples/shop."""
import concurrent.futures
import contextlib
import http.client
import json
import subprocess
import sys

from _cluster import ASTERIAS, HOST, ROOT, free_ports, port_is_free
from _locks import surely
from _tap import poll

SHOP = ROOT / "examples/shop/shop.py"
CENTS, STOCK = {"tea": 450, "cup": 1200}, 5


@contextlib.contextmanager
def shop(*words):
    line = [sys.executable, SHOP, "--asterias", ASTERIAS, *map(str, words)]
    with subprocess.Popen(line, stdout=subprocess.PIPE, text=True) as process:
        try:
            assert any("The shop is open" in line for line in process.stdout)
            yield
        finally:
            process.terminate()


def order(proxies, number, item):
    """Repeats the order, as a customer does, until it has ended. Returns its state."""

    def attempt():
        for proxy in proxies:
            link = http.client.HTTPConnection(*proxy, timeout=60)
            with contextlib.closing(link), contextlib.suppress(OSError, http.client.HTTPException):
                link.request("PUT", f"/orders/{number}", json.dumps({"item": item}))
                if (response := link.getresponse()).status == 200:
                    return json.load(response)["state"]
        return None

    return poll(attempt, 120, f"the end of order {number}")


def book(node, name):
    words = [word.decode() for word in surely(node, "HGETALL", f"shop:{name}")]
    return dict(zip(words[::2], words[1::2]))


def test_one_command_starts_and_ends_it():
    ports = free_ports(13)
    flags = ("--resp-port", "--http-port", "--peer-port", "--proxy-port", "--dashboard-port")
    with shop(*(word for pair in zip(flags, ports[::3]) for word in pair)):
        assert order([(HOST, ports[11])], 1, "tea") == "shipped"  # at the third node
    assert all(map(port_is_free, ports))


def test_the_books_are_right_after_each_node_was_killed(start_cluster):
    cluster = start_cluster(proxy=True)
    items, running = {}, {}
    with shop("--node", ",".join("%s:%d" % node.http for node in cluster.nodes)):
        with concurrent.futures.ThreadPoolExecutor(18) as pool:
            for victim in cluster.nodes:
                proxies = [victim.proxy, cluster.nodes[victim.index - 1].proxy]
                numbers = [f"{victim.index}-{i}" for i in range(6)]
                for number, item in zip(numbers, 3 * [*CENTS]):
                    items[number], running[number] = item, pool.submit(order, proxies, number, item)
                is_charged = lambda: {*numbers} & {*book(victim, "charges")}  # noqa: E731
                poll(is_charged, 120, "the first payment")
                victim.kill()
                victim.start()
                cluster.wait_ready()
        states = {number: future.result() for number, future in running.items()}
        shipped = {number for number, state in states.items() if state == "shipped"}
        node = cluster.nodes[0]
        poll(lambda: len(book(node, "mails")) >= len(shipped), 120, "the mails")
    assert book(node, "shipments") == {number: items[number] for number in shipped}
    for item in CENTS:
        assert [items[number] for number in shipped].count(item) == STOCK
        assert surely(node, "GET", f"shop:stock:{item}") == b"0"
    refunds = book(node, "refunds")
    assert {*refunds} == {*states} - shipped
    kept = {n: int(cents) for n, cents in book(node, "charges").items() if n not in refunds}
    assert kept == {number: CENTS[items[number]] for number in shipped}
    assert sorted(text.split()[2] for text in book(node, "mails").values()) == sorted(shipped)
