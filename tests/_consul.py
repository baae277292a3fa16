"""A client of Consul's HTTP API, for the Consul port and for Consul itself."""
import http.client
import json

from _http import Answer


class Consul:
    """`machine` is the address from which it connects."""

    def __init__(self, address, machine="127.0.0.1", token=None, tls=None):
        self.address, self.machine, self.tls = address, machine, tls
        self.headers = {"X-Consul-Token": token} if token else {}

    def send(self, method, path, body=None):
        link = http.client.HTTPConnection(*self.address, 90, (self.machine, 0))
        if self.tls:
            link.connect()
            link.sock = self.tls.wrap_socket(link.sock, server_hostname=self.address[0])
        link.request(method, f"/v1/{path}", body and json.dumps(body), self.headers)
        return link

    def ask(self, *request):
        return answer_of(self.send(*request))

    def put(self, path, body=None):
        return self.ask("PUT", path, body).ok()

    def get(self, path):
        return json.loads(self.ask("GET", path).ok().body)

    def index(self, path):
        return int(self.ask("GET", path).headers["X-Consul-Index"])

    def register(self, name, **more):
        self.put("agent/service/register", {"Name": name, **more})

    def ids(self, query):
        return [entry["Service"]["ID"] for entry in self.get(f"health/service/{query}")]

    def statuses(self, service):
        return [check["Status"] for check in self.get(f"health/checks/{service}")]


def answer_of(link):
    try:
        return Answer(link.getresponse())
    finally:
        link.close()
