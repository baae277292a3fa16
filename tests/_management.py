"""A client of RabbitMQ's management API, for tests."""
import base64
import http.client
import json
import urllib.parse
from typing import Any, NamedTuple

from _amqp import Address
from _tap import PATIENCE, poll


class Answer(NamedTuple):
    status: int
    body: Any
    headers: http.client.HTTPMessage


def quoted(name: str) -> str:
    return urllib.parse.quote(name, safe="")


class Api:
    def __init__(self, address: Address, user: str = "guest", password: str = "guest") -> None:
        self.address = address
        self.login = "Basic " + base64.b64encode(f"{user}:{password}".encode()).decode()

    def ask(self, method: str, path: str, body: Any = None, **headers: str) -> Answer:
        """A body that is a text is sent as it is. An underscore in a header's name is a hyphen."""
        link = http.client.HTTPConnection(*self.address, timeout=PATIENCE)
        fields = {"Content-Type": "application/json"}
        fields |= {"Authorization": self.login} if self.login else {}
        fields |= {name.replace("_", "-"): value for name, value in headers.items()}
        try:
            text = body if body is None or isinstance(body, str) else json.dumps(body)
            link.request(method, f"/api/{path}", text, fields)
            response = link.getresponse()
            text = response.read()
            return Answer(response.status, json.loads(text) if text else None, response.headers)
        finally:
            link.close()

    def get(self, path: str) -> Any:
        answer = self.ask("GET", path)
        assert answer.status == 200, answer
        return answer.body

    def status(self, method: str, path: str, body: Any = None, **headers: str) -> int:
        return self.ask(method, path, body, **headers).status

    def create(self, path: str, **body: Any) -> None:
        answer = self.ask("PUT", path, body)
        assert answer.status == 201, answer

    def names(self, path: str) -> list[str]:
        return sorted(one["name"] for one in self.get(path + "?columns=name"))

    def await_item(self, path: str, is_wanted: Any) -> Any:
        """RabbitMQ collects its statistics every few seconds."""

        def found() -> Any:
            answer = self.ask("GET", path)
            return answer.status == 200 and is_wanted(answer.body) and [answer.body]

        return poll(found, PATIENCE, f"the wanted answer of {path}")[0]
