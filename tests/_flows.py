"""What the tests of flows share."""
import json
import threading
from typing import Any

from _cluster import Node
from _locks import surely
from _tap import PATIENCE, poll
from _web import QuietHandler, WebServer

Json = dict[str, Any]


class Service(WebServer):
    """Echoes each body. `statuses` has, by path, those of the next answers; the last one stays.

    A request for a path in `held` is answered only when `release` is set.
    """

    def __init__(self) -> None:
        super().__init__(Handler)
        self.statuses: dict[str, list[int]] = {}
        self.held: set[str] = set()
        self.release = threading.Event()

    def register(self, node: Node, name: str) -> None:
        assert surely(node, "SERVICE.REGISTER", name, name, *self.server_address) in (0, 1)

    def paths(self) -> list[str]:
        return [one.target for one in self.seen]

    def keys(self, path: str) -> list[str]:
        return [one.headers["Idempotency-Key"] for one in self.seen if one.target == path]

    def __exit__(self, *_: object) -> None:
        self.release.set()
        super().__exit__()


class Handler(QuietHandler):
    server: Service

    def do_POST(self) -> None:
        body = self.rfile.read(int(self.headers.get("Content-Length", 0)))
        self.record(body)
        if self.path in self.server.held:
            self.server.release.wait()
        statuses = self.server.statuses.get(self.path, [200])
        self.send_response(statuses.pop(0) if len(statuses) > 1 else statuses[0])
        self.send_header("Content-Length", str(len(body)))
        self.send_header("Content-Type", self.headers.get("Content-Type", "text/plain"))
        self.end_headers()
        self.wfile.write(body)

    do_GET = do_PUT = do_POST


def definition(*steps: Json, **members: str) -> str:
    """A step without a name is called s0, s1 and so on."""
    named = [{"name": f"s{place}", **step} for place, step in enumerate(steps)]
    return json.dumps({**members, "step": named})


def start(node: Node, name: str, *steps: Json, run: str = "r", given: object = None) -> None:
    words = ["ID", run, "INPUT", json.dumps(given or {})]
    assert surely(node, "FLOW.START", name, definition(*steps), *words) == run.encode()


def shown(node: Node, name: str, run: str = "r") -> Json:
    return json.loads(surely(node, "FLOW.SHOW", name, run))


def ended(node: Node, name: str, run: str = "r") -> Json:
    """The run, when it has ended or is stuck."""
    shown = poll(lambda: surely(node, "FLOW.WAIT", name, run, 1000), PATIENCE, f"{name} ends")
    return json.loads(shown)


def states(run: Json) -> list[str]:
    """Such as "done", or "done/stuck" with the state of a compensation that has begun."""
    pairs = [(step["state"], step.get("compensation", {}).get("state")) for step in run["steps"]]
    return [own if other in (None, "pending") else f"{own}/{other}" for own, other in pairs]
