#!/usr/bin/python3
"""Who reaches what on the HTTP port: web pages, users, TLS, the command line; and bad requests."""
import os
import pathlib
import signal
import socket
import ssl

from _cluster import Cluster, run
from _http import Http, basic, raw
from _resp import encode
from _tap import Claims, equal, expect, poll
from doors_locked import hashed
from doors_tls import Sealed, TlsResp

JSON = "application/json"
POST = b"POST /v1/command HTTP/1.1\r\nHost: localhost\r\n"
PROTECTED = [
    ("POST", "/v1/command", ["SET", "mine", "stolen"]),
    ("POST", "/v1/transaction", [["SET", "mine", "stolen"]]),
    ("PUT", "/v1/kv/mine", "stolen"),
    ("DELETE", "/v1/kv/mine"),
    ("POST", "/v1/admin/upgrade?op=finalize"),
    ("POST", "/v1/node?op=drain&node=1"),
    ("GET", "/v1/kv/mine"),
    ("GET", "/v1/kv"),
    ("GET", "/v1/admin/why"),
    ("GET", "/v1/events"),
]


def web_pages(node):
    """a page of another origin, and one that rebinds DNS, can neither read nor write"""
    api, own = Http(node, content_type=JSON), "%s:%d" % node.http
    api.call("SET", "mine", "secret")
    pages = [{"origin": o} for o in ("http://evil.test", "null", f"http://{own}.evil.test")]
    pages += [{"origin": "http://127.0.0.1:1"}, {"sec_fetch_site": "same-site"}]
    for name in ("evil.test", "127.0.0.1.evil.test", "localhost.evil.test", "db.test.evil.test"):
        pages += [{"host": name}, {"host": name, "origin": f"http://{name}"}]
    for headers in pages:
        for request in PROTECTED:
            api.ask(*request, **headers).refused(403)
    preflight = api.ask("OPTIONS", "/v1/command", origin="http://evil.test").refused(405)
    equal(preflight.headers["Access-Control-Allow-Origin"], None)
    api.ask(*PROTECTED[0], origin=f"http://{own}", content_type="text/plain").refused(415)
    for host in (own, "localhost:9", "DB.test", "[::1]:80"):
        equal(api.call("GET", "mine", host=host, origin=f"http://{host}"), "secret")
    equal(api.call("GET", "mine", content_type="application/x-www-form-urlencoded"), "secret")
    for page in ("/metrics", "/status", "/v1/why"):
        api.ask("GET", page, host="any.test").ok()


def behind_a_proxy(node):
    """a page behind a proxy that changes Host is served, if its own name is known"""
    api = Http(node, content_type=JSON, asterias_page="1")
    equal(api.call("PING", origin="https://db.test:8443"), "PONG")
    api.command("PING", origin="http://evil.test").refused(403, "'evil.test' is not a name")
    for headers in ({"origin": "null"}, {"origin": "http://db.test", "sec_fetch_site": "same-site"}):
        api.command("PING", **headers).refused(403, "another origin")


def bad_requests(node):
    """two lengths, slow bytes, huge bodies, deep JSON and mistyped words are refused by name"""
    chunked = b"Transfer-Encoding: chunked\r\n\r\n"
    for rest, status, words in [
        (b"Content-Length: 2\r\nContent-Length: 3\r\n\r\n", 400, "two lengths"),
        (b"Content-Length: 2\r\n" + chunked, 400, "two lengths"),
        (b"Content-Length: 99999999999\r\nExpect: 100-continue\r\n\r\n", 413, "body-bytes-max"),
        (chunked + b"ffffffffffffffff\r\n", 413, "body-bytes-max"),
        (chunked + b"1\r\nabc\r\n", 400, "chunk"),
        (b"Content-Length: 9\r\n\r\n[", 408, "http-request-timeout"),
    ]:
        equal(raw(node, POST + rest).refused(status, words).headers["Connection"], "close")
    api = Http(node)
    for body, words in [
        ("[" * 100_000, "json-depth-max"),
        ("[" + "1," * 1_100_000, "json-values-max"),
        ("['GET','k']", "double quotes"),
        ("", "not JSON"),
        ("[]", "a command is an array"),
        ('[["GET","k"]]', "/v1/transaction"),
        ('["SET","k",null]', "item 3"),
        ('["SET","k",{"base64":"*"}]', "not valid base64"),
        (b'["GET","\xff"]', "UTF-8"),
    ]:
        api.ask("POST", "/v1/command", body).refused(400, words)
    api.command("GET", "k", db=65536).refused(400, "out of range")
    api.ask("PUT", "/v1/kv/k?tll=5", "v").refused(400, "'tll'")
    api.ask("PUT", "/v1/kv/100%", "v").refused(400, "%25")
    equal(api.call("EXISTS", "k"), 0)


def descriptors(node):
    """the HTTP port uses the descriptors of the Redis port only while that does not need them"""
    node.kill()
    node.prefix = ["prlimit", "--nofile=600"]
    node.start()
    poll(lambda: Cluster.written(node, "again"), 30, "the restart")
    with node.resp_client() as redis:
        most = int(redis.call("INFO", "clients").split(b"maxclients:")[1].split()[0]) - 2
    apis = [Http(node) for _ in range(most)]
    for api in 2 * apis:
        api.call("PING")
    clients = [node.resp_client() for _ in range(most)]
    equal({client.call("PING") for client in clients}, {"PONG"})
    expect(node.status(), "the HTTP port keeps its own share")


class Secured(Sealed):
    """A node with TLS, and with the users ann and bob; bob may only read."""

    def __init__(self):
        super().__init__()
        self.users = "[users]\n" + hashed("ann", "a:é") + hashed("bob", "wow")
        self.file = pathlib.Path(self.files, "node.toml")
        self.configure('read-only-users = "bob"')
        self.node.options += ["--config", str(self.file)]
        self.node.resp_client = lambda _=None: self.redis("ann", "a:é")
        self.tls = ssl.create_default_context(cafile=f"{self.files}/ca.crt")

    def configure(self, line):
        self.file.write_text(f"{line}\n{self.users}", encoding="utf-8")

    def redis(self, *login):
        client = TlsResp(self.node, self.files)
        client.call("AUTH", *login)
        return client

    def run(self, words, password=""):
        address = ["--node-address", "%s:%d" % self.node.http, "--tls-ca", f"{self.files}/ca.crt"]
        environment = os.environ | {"ASTERIAS_PASSWORD": password}
        done = run(*words.split(), *address, env=environment, start_new_session=True)
        return done.returncode, done.stderr


def pool(secured):
    """50 first requests at once are all served; a page is not asked for the scheme Basic"""
    clients = [Http(secured.node, authorization=basic("bob", "wow")) for _ in range(50)]
    for client in clients:  # one by one, because this node takes four new connections at a time
        client.ask("GET", "/livez").ok()
    for client in clients:
        client.send("GET", "/v1/whoami")
    equal({client.answer().status for client in clients}, {200})
    for headers, scheme in (({}, "Basic"), ({"asterias_page": "1"}, "Asterias-Page")):
        answer = Http(secured.node, **headers).command("PING").refused(401)
        equal(answer.headers["WWW-Authenticate"].split()[0], scheme)


def users(secured):
    """data needs a user, with and without TLS on one port; the pages that were open stay open"""
    for api in (Http(secured.node), Http(secured.node, secured.tls)):
        for request in PROTECTED:
            api.ask(*request).refused(401, "NOAUTH")
        for token in ("Bearer x", "Basic ***", basic("ann", "wow")):
            api.command("PING", authorization=token).refused(401)
        api.call("SET", "mine", "secret", authorization=basic("ann", "a:é"))
        api.ask("GET", "/v1/kv/mine").refused(401)
        for page in ("/livez", "/metrics", "/status", "/v1/keyspace"):
            api.ask("GET", page).ok()
    raw(secured.node, POST + b"Content-Length: 1000000\r\n\r\n").refused(401)
    with socket.create_connection(secured.node.http):
        equal(secured.run("upgrade finalize"), (0, ""))


def readers(secured):
    """a user who may only read changes nothing, over either port"""
    api = Http(secured.node, authorization=basic("bob", "wow"))
    equal(api.ask("GET", "/v1/whoami")["rights"], "read")
    for request in PROTECTED[:6]:
        api.ask(*request).refused(403, "NOPERM")
    for request in PROTECTED[6:-1]:
        api.ask(*request).ok()
    lines = ["getdel mine", "flushall", "asterias.request c 1 del mine", "publish c m"]
    with secured.redis("bob", "wow") as redis:
        for line in [*lines, "config set timeout 1", "client pause 1", "sort l store mine"]:
            redis.send(encode(*line.split()))
            api.command(*line.split()).refused(403, str(redis.reply()))
        equal(redis.call("GET", "mine"), b"secret")
    wrong = run("config", "--config", secured.file, "--read-only-users", "bbo")
    expect(wrong.returncode == 2 and "'bbo'" in wrong.stderr, wrong.stderr)


def command_line(secured):
    """with http-open=none every page needs a user, and the command line logs in over TLS"""
    secured.node.kill()
    secured.node.options += ["--http-open", "none"]
    secured.node.start()
    secured.cluster.wait_ready()
    for page in ("/livez", "/metrics", "/status", "/v1/why"):
        Http(secured.node).ask("GET", page).refused(401)
    for words in ("status", "why", "node list", "config list", "top --once --interval 100"):
        code, said = secured.run(words)
        expect(code == 5 and "--user NAME" in said, f"{words}: {code} {said}")
        equal(secured.run(words + " --user bob", "wow"), (0, ""), words)
    for words in ("keyspace create a", "replica transfer --keyspace default", "upgrade finalize"):
        for password, why in (("wow", "NOPERM"), ("wrong", "WRONGPASS")):
            code, said = secured.run(words + " --user bob", password)
            expect(code == 5 and why in said, f"{words}: {code} {said}")
    equal(secured.run("keyspace create a --user ann", "a:é")[0], 0)


def client_certificates(secured):
    """SIGHUP changes rights; with tls-client-ca, plain HTTP is no way around the certificate"""
    secured.configure(f'tls-client-ca = "{secured.files}/ca.crt"')
    secured.node.process.send_signal(signal.SIGHUP)
    poll(lambda: "SIGHUP: 2 users" in secured.node.log(), 20, "the reload")
    bob = basic("bob", "wow")
    Http(secured.node, authorization=bob).command("PING").refused(403, "needs TLS")
    secured.tls.load_cert_chain(f"{secured.files}/client.crt", f"{secured.files}/client.key")
    equal(Http(secured.node, secured.tls, authorization=bob).call("DEL", "mine"), 1)


def main():
    claims = Claims()
    options = ["--http-names", "other.test, db.test", "--http-request-timeout", "1s"]
    with Cluster(nodes=1, options=options) as cluster:
        claims.run([web_pages, behind_a_proxy, bad_requests, descriptors], cluster.nodes[0])
    with Secured() as secured:
        claims.run([pool, users, readers, command_line, client_certificates], secured)
    claims.end()


if __name__ == "__main__":
    main()
