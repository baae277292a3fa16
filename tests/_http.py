"""A client of the HTTP API over one connection."""
import base64
import http.client
import json
import socket

from _tap import SHORT_PATIENCE, equal, expect


def as_json(data):
    """Bytes as the API shows them."""
    try:
        return data.decode()
    except UnicodeDecodeError:
        return {"base64": base64.b64encode(data).decode()}


def basic(user, password):
    return "Basic " + base64.b64encode(f"{user}:{password}".encode()).decode()


class Answer:
    def __init__(self, response):
        self.status, self.headers, self.body = response.status, response.headers, response.read()

    def __getitem__(self, name):
        return json.loads(self.body.decode())[name]

    def ok(self):
        equal(self.status, 200, self.body[:200])
        return self

    def refused(self, status, words=""):
        equal(self.status, status, self.body[:200])
        equal((self.headers["Content-Type"], self["status"]), ("application/problem+json", status))
        expect(words in self["detail"], f"{words!r} is not in {self['detail']!r}")
        return self


class Http:
    """Headers are keywords, such as if_match."""

    def __init__(self, node, tls=None, **headers):
        self.headers = headers
        if tls:
            self.link = http.client.HTTPSConnection(*node.http, timeout=SHORT_PATIENCE, context=tls)
        else:
            self.link = http.client.HTTPConnection(*node.http, timeout=SHORT_PATIENCE)

    def send(self, method, path, body=None, **headers):
        named = {name.replace("_", "-"): text for name, text in (self.headers | headers).items()}
        if isinstance(body, list):
            body = json.dumps(body, default=as_json)
        self.link.request(method, path, body, named)

    def answer(self):
        return Answer(self.link.getresponse())

    def ask(self, *request, **headers):
        self.send(*request, **headers)
        return self.answer()

    def command(self, *words, db=0, **headers):
        return self.ask("POST", f"/v1/command?db={db}", list(words), **headers)

    def call(self, *words, **more):
        return self.command(*words, **more).ok()["result"]


def raw(node, data):
    """The answer to exactly these bytes."""
    with socket.create_connection(node.http, timeout=SHORT_PATIENCE) as link:
        link.sendall(data)
        response = http.client.HTTPResponse(link)
        response.begin()
        return Answer(response)
