"""The registry of services through DNS and Consul's API, and the proxy with its rate limits."""
import http.client
import json
from typing import Any

import dns.message
import dns.query
import dns.rcode
from _cluster import Cluster, Node
from _consul import Consul
from _flows import Service
from _tap import PATIENCE, poll

from samples.sample import ITEMS, RedisSample, Sample, patiently


class Names(RedisSample):
    keyspaces = ("@names",)

    # Each node answers from a copy, which follows the registry a moment later.
    def write(self, item: str) -> None:
        self.call("SERVICE.REGISTER", "items", item, "127.0.0.1", 80)
        poll(lambda: item in self.read(), PATIENCE, "the record")

    def read(self) -> set[str]:
        query = dns.message.make_query("items.service.asterias.", "SRV")
        response = dns.query.tcp(query, self.node.host, PATIENCE, self.node.dns[1])
        if response.rcode() == dns.rcode.SERVFAIL:
            raise ConnectionError("the node has no copy yet")
        return {record.target[0].decode() for some in response.answer for record in some}

    def hold(self, seconds: int) -> None:
        words = ("held", "held", "127.0.0.1", 80, "TTL", 1000 * seconds)
        patiently(lambda: self.call("SERVICE.REGISTER", *words))

    def renew(self) -> None:
        patiently(lambda: self.unless("NOLEASE", "SERVICE.RENEW", "held", "held"))

    def expect_aborted(self) -> None:
        self.expect_refused("NOLEASE", "SERVICE.RENEW", "held", "held")


class Catalogue(Sample):
    keyspaces = ("@names",)

    def ask(self, method: str, path: str, body: object = None) -> bytes:
        login: dict[str, Any] = {}
        if secrets := self.secrets:
            login = {"token": f"{secrets.user}:{secrets.password}", "tls": secrets.tls()}
        answer = Consul(self.node.consul, **login).ask(method, path, body)
        assert answer.status != 404, answer.body
        if answer.status != 200:
            raise ConnectionError(answer.body)
        return bytes(answer.body)

    def write(self, item: str) -> None:
        self.ask("PUT", "agent/service/register", {"Name": "listed", "ID": item})

    def read(self) -> set[str]:
        return {one["ServiceID"] for one in json.loads(self.ask("GET", "catalog/service/listed"))}

    def hold(self, seconds: int) -> None:
        service = {"Name": "beating", "Check": {"TTL": f"{seconds}s", "Status": "passing"}}
        patiently(lambda: self.ask("PUT", "agent/service/register", service))

    def renew(self) -> None:
        [check] = json.loads(patiently(lambda: self.ask("GET", "health/checks/beating")))
        assert check["Status"] == "passing", check
        patiently(lambda: self.ask("PUT", "agent/check/pass/service:beating"))

    def finish(self) -> None:
        patiently(lambda: self.ask("PUT", "agent/service/deregister/beating"))

    # A restore keeps a registration, and its TTL begins again.
    expect_aborted = finish


class Routes(RedisSample):
    keyspaces = ("@names", "@limits")

    def __init__(self, cluster: Cluster, node: Node) -> None:
        super().__init__(cluster, node)
        self.client = http.client.HTTPConnection(*node.proxy, timeout=PATIENCE)
        self.closing.callback(self.client.close)

    def prepare(self) -> None:
        self.closing.enter_context(Service()).register(self.node, "site")

    def write(self, item: str) -> None:
        limit = {"by": "all", "calls": 1000, "per": "1s"}
        rule = {"service": "site", "path": f"/{item}", "limit": limit}
        self.call("PROXY.SET", "route", item, json.dumps(rule))
        poll(lambda: self.is_routed(item), PATIENCE, "the route")

    def read(self) -> set[str]:
        return set(filter(self.is_routed, ITEMS))

    def is_routed(self, item: str) -> bool:
        try:
            self.client.request("GET", f"/{item}")
            response = self.client.getresponse()
            body = response.read()
        except (OSError, http.client.HTTPException):
            self.client.close()
            raise
        if response.status not in (200, 404):
            raise ConnectionError(body)
        return response.status == 200
