"""For the tests of the proxy's certificates: handshakes, and Pebble with its DNS on loopback."""
import contextlib
import http.client
import itertools
import json
import os
import socket
import ssl
import threading

from _background import Child
from _cli import finished, told
from _cluster import HOST, free_ports
from _relay import Server, forward
from _tap import PATIENCE, SHORT_PATIENCE, poll
from _tls import certificate

EAB_ID, EAB_KEY = "shop", "bm90IGEgc2VjcmV0LCBidXQgdGhpcnR5LXR3byBieXRlcw"


def presented(address, host, context):
    """The certificate that a client gets for this host, which the context verifies."""
    with socket.create_connection(address, 10) as plain:
        with context.wrap_socket(plain, server_hostname=host) as client:
            return client.getpeercert()


def listed(node, name):
    rows = told(node, "certificate", "list")["certificates"]
    return next(row for row in rows if row["name"] == name)


def await_finding(node, code, seconds=PATIENCE):
    def finding():
        findings = json.loads(finished(node, "why", "--json").stdout)["findings"]
        return next((one for one in findings if one["code"] == code), None)

    return poll(finding, seconds, code)


def get(address, path, host=HOST):
    with contextlib.closing(http.client.HTTPConnection(*address, timeout=SHORT_PATIENCE)) as link:
        link.request("GET", path, headers={"Host": host})
        response = link.getresponse()
        return response.status, response.read().decode()


class Balancer(Server):
    """Gives each connection to the proxy of the next running node, while `is_open` is set."""

    def __init__(self, cluster):
        super().__init__()
        self.cluster, self.turns, self.reached = cluster, itertools.count(), set()
        self.is_open, self.is_asked = threading.Event(), threading.Event()
        self.is_open.set()
        self.refuses = False

    def serve_client(self, client):
        self.is_asked.set()
        self.is_open.wait()
        nodes = self.cluster.running()
        node = nodes[next(self.turns) % len(nodes)]
        self.reached.add(node)
        if not self.refuses:
            forward(client, node.proxy)


class Pebble:
    """A CA that requires an external account, and refuses a third of all nonces."""

    def __init__(self, folder, http_port, lifetime_s=86_400):
        self.folder, self.stack = folder, contextlib.ExitStack()
        self.acme, self.management, self.dns, self.dns_management, unused = free_ports(5)
        self.directory = f"https://{HOST}:{self.acme}/dir"
        certificate(folder / "pebble-ca", "Authority")
        certificate(folder / "pebble", "pebble", folder / "pebble-ca")
        self.settings = {
            "listenAddress": f"{HOST}:{self.acme}",
            "managementListenAddress": f"{HOST}:{self.management}",
            "certificate": str(folder / "pebble.crt"),
            "privateKey": str(folder / "pebble.key"),
            "httpPort": http_port,
            "tlsPort": unused,
            "certificateValidityPeriod": lifetime_s,
            "externalAccountBindingRequired": True,
            "externalAccountMACKeys": {EAB_ID: EAB_KEY},
        }

    def __enter__(self):
        with self.stack as stack:
            self.start()
            self.stack = stack.pop_all()
        return self

    def __exit__(self, *error):
        self.stack.__exit__(*error)

    def start(self):
        (self.folder / "pebble.json").write_text(json.dumps({"pebble": self.settings}))
        dns = f"{HOST}:{self.dns}"
        self.run(
            *["pebble-challtestsrv", f"-dns01={dns}", f"-management={HOST}:{self.dns_management}"],
            *[f"-defaultIPv4={HOST}", "-defaultIPv6=", "-http01=", "-https01=", "-tlsalpn01="],
        )
        self.run("pebble", "-strict", "-config", self.folder / "pebble.json", "-dnsserver", dns)
        for port in (self.dns, self.acme, self.management):
            poll(
                lambda: not socket.create_connection((HOST, port)).close(),
                PATIENCE,
                "Pebble",
                OSError,
            )
        trust = ssl.create_default_context(cafile=self.folder / "pebble-ca.crt")
        link = http.client.HTTPSConnection(HOST, self.management, context=trust)
        with contextlib.closing(link):
            link.request("GET", "/roots/0")
            self.clients = ssl.create_default_context(cadata=link.getresponse().read().decode())

    def run(self, *line):
        changes = {"PEBBLE_VA_NOSLEEP": "1", "PEBBLE_WFE_NONCEREJECT": "33"}
        changes |= {"PEBBLE_AUTHZREUSE": "0"}
        with open(self.folder / f"{line[0]}.log", "wb") as log:
            self.stack.enter_context(Child(line, stdout=log, stderr=log, env=os.environ | changes))

    def count(self, text):
        return (self.folder / "pebble.log").read_text().count(text)

    def set_account(self, node, *options):
        options += ("--accept-terms", "--directory-ca", self.folder / "pebble-ca.crt")
        words = ("certificate", "acme", "set", self.directory, *options)
        return told(node, *words, stdin=f"{EAB_KEY}\n".encode())

    def await_served(self, nodes, host, unlike=None):
        """Waits until all nodes serve one valid certificate, and returns its serial number."""

        def serial():
            found = {presented(node.proxy, host, self.clients)["serialNumber"] for node in nodes}
            return len(found) == 1 and unlike not in found and found.pop()

        return poll(serial, PATIENCE, f"a certificate for {host}", OSError)
