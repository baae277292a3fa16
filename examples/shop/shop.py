#!/usr/bin/env python3
"""A shop of three small services. It starts a cluster of three nodes, unless --node names one."""
import argparse
import contextlib
import http.client
import http.server
import json
import pathlib
import signal
import subprocess
import tempfile
import threading
import time
import urllib.parse
from collections.abc import Callable, Iterator
from typing import Any

HERE = pathlib.Path(__file__).resolve().parent
CENTS = {"tea": 450, "cup": 1200}
STOCK = 5  # of each item
LEASE_SECONDS, PATIENCE_SECONDS, BODY_BYTES_MAX = 15, 30, 4096

# A refund may overtake the charge that it undoes. That charge must then be refused.
CHARGE = """if redis.call('HEXISTS', KEYS[2], ARGV[1]) == 1 then return 0 end
redis.call('HSETNX', KEYS[1], ARGV[1], ARGV[2]) return 1"""

NO_ANSWER = (OSError, http.client.HTTPException)
Response = tuple[int, Any]


class Cluster:
    """The HTTP ports of the nodes. Every request of the shop may be repeated."""

    def __init__(self, nodes: list[str]) -> None:
        self.nodes = nodes

    def ask(self, path: str, body: Any = None) -> Response:
        deadline = time.monotonic() + PATIENCE_SECONDS
        method, text = ("GET", None) if body is None else ("POST", json.dumps(body))
        while time.monotonic() < deadline:
            for node in self.nodes:
                link = http.client.HTTPConnection(node, timeout=10)
                with contextlib.closing(link), contextlib.suppress(*NO_ANSWER):
                    link.request(method, path, text, {"Content-Type": "application/json"})
                    response = link.getresponse()
                    if response.status < 500:
                        return response.status, json.load(response)
            time.sleep(0.1)
        raise ConnectionError("no node answers")

    def command(self, *words: object) -> Any:
        status, answer = self.ask("/v1/command", words)
        if status != 200:
            raise ConnectionError(f"{words[0]}: {answer}")
        return answer["result"]


class Shop:
    """Each service is a method, and keeps its state in the cluster."""

    def __init__(self, cluster: Cluster, definition: Any) -> None:
        self.cluster, self.definition = cluster, definition

    def web(self, path: str, body: bytes, _key: str) -> Response:
        """PUT /orders/ID places an order, and GET /orders/ID shows it."""
        order = {"name": "order", "id": urllib.parse.unquote(path.removeprefix("/orders/"))}
        if body:
            item = json.loads(body)["item"]
            start = {"definition": self.definition, "input": {"item": item, "cents": CENTS[item]}}
            status, answer = self.cluster.ask("/v1/flows", order | start)
            if status >= 300:
                return status, answer
        query = urllib.parse.urlencode(order | {"wait_ms": 5000})
        status, run = self.cluster.ask(f"/v1/flows/wait?{query}")
        if status != 200:
            return status, run
        state = {"completed": "shipped", "compensated": "refunded"}.get(run["state"])
        return 200 if state else 202, {"order": order["id"], "state": state or run["state"]}

    def payment(self, path: str, body: bytes, _key: str) -> Response:
        """The books have one entry for each order, so a repeated call changes nothing."""
        asked = json.loads(body)
        if path == "/refund":
            self.cluster.command("HSET", "shop:refunds", asked["order"], 1)
            return 200, {}
        books = ("shop:charges", "shop:refunds")
        is_paid = self.cluster.command("EVAL", CHARGE, 2, *books, asked["order"], asked["cents"])
        return 200 if is_paid else 410, {}

    def mailer(self, _path: str, body: bytes, key: str) -> Response:
        """A message may arrive twice, but has the same Idempotency-Key each time."""
        if self.cluster.command("HSETNX", "shop:mails", key, body.decode()):
            print(f"mail: {body.decode()!r}", flush=True)
        return 200, {}


def serve(service: Callable[[str, bytes, str], Response]) -> int:
    """Serves it on loopback, and returns the port."""

    class Handler(http.server.BaseHTTPRequestHandler):
        def answer(self) -> None:
            try:
                length = int(self.headers["Content-Length"] or 0)
                body = self.rfile.read(min(length, BODY_BYTES_MAX))
                status, answer = service(self.path, body, self.headers["Idempotency-Key"])
            except (ValueError, KeyError, TypeError):
                status, answer = 400, {"error": 'an order is {"item": "tea"} or {"item": "cup"}'}
            except ConnectionError as error:
                status, answer = 503, {"error": str(error)}
            text = (json.dumps(answer) + "\n").encode()
            with contextlib.suppress(ConnectionError):  # the calling node may have died
                self.send_response(status)
                self.send_header("Content-Type", "application/json")
                self.send_header("Content-Length", str(len(text)))
                self.end_headers()
                self.wfile.write(text)

        do_GET = do_PUT = do_POST = answer

        def log_message(self, *_: Any) -> None:
            pass

    server = http.server.ThreadingHTTPServer(("127.0.0.1", 0), Handler)
    threading.Thread(target=server.serve_forever, daemon=True).start()
    return server.server_port


@contextlib.contextmanager
def own_cluster(program: str, more: list[str]) -> Iterator[list[str]]:
    with tempfile.TemporaryDirectory() as data:
        line = [program, "dev", "--nodes", "3", "--json", "--data", f"{data}/shop"]
        line += more if "--proxy-port" in more else ["--proxy-port", "8000", *more]
        with subprocess.Popen(line, stdout=subprocess.PIPE) as dev:
            try:
                card = json.loads((dev.stdout and dev.stdout.readline()) or "{}")
                if "nodes" not in card:
                    raise SystemExit("The cluster has not started.")
                url = f"http://{card['nodes'][0]['proxy']}/orders/1"
                print(f"Dashboard: {card['dashboard']}")
                print(f"""Order:     curl -X PUT {url} -d '{{"item": "tea"}}'""")
                yield [node["http"] for node in card["nodes"]]
            finally:
                dev.terminate()
                dev.wait()  # after Ctrl-C, Popen itself would not wait


def open_shop(program: str, nodes: list[str]) -> None:
    def asterias(*words: object) -> Any:
        return json.loads(subprocess.check_output([program, *map(str, words), "--json"]))

    cluster = Cluster(nodes)
    shop = Shop(cluster, asterias("flow", "check", HERE / "order.toml")["definition"])
    ports = {one.__name__: serve(one) for one in (shop.web, shop.payment, shop.mailer)}
    cluster.command("TOPIC.CREATE", "sales")
    for item in CENTS:
        cluster.command("SETNX", f"shop:stock:{item}", STOCK)

    def register() -> None:
        for name, port in ports.items():
            instance = (f"shop/{name}", f"shop-{name}", "127.0.0.1", port)
            cluster.command("SERVICE.REGISTER", *instance, "TTL", LEASE_SECONDS * 1000)

    register()
    asterias("route", "apply", HERE / "routes.toml", "--node", ",".join(nodes))
    print("The shop is open. Ctrl-C closes it.", flush=True)
    while True:
        time.sleep(LEASE_SECONDS / 5)
        with contextlib.suppress(ConnectionError):
            register()


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__, epilog="asterias dev takes the rest.")
    parser.add_argument("--asterias", default=str(HERE.parents[1] / "build/release/asterias"))
    parser.add_argument("--node", help="HTTP ports of a cluster on this machine, with commas")
    options, more = parser.parse_known_args()
    if not pathlib.Path(options.asterias).exists():
        parser.error(f"{options.asterias} is missing. Run ./dev build, or give --asterias PATH")
    if options.node and more:
        parser.error(f"{more[0]} is not known")
    signal.signal(signal.SIGTERM, signal.default_int_handler)
    with contextlib.suppress(KeyboardInterrupt), contextlib.ExitStack() as stack:
        nodes = options.node.split(",") if options.node else None
        nodes = nodes or stack.enter_context(own_cluster(options.asterias, more))
        open_shop(options.asterias, nodes)


if __name__ == "__main__":
    main()
