"""Listeners, the access log, and the addresses of clients behind and before HAProxy and nginx."""
import contextlib
import http.client
import json
import os
import re
import socket
import ssl
import struct

import pytest
from _backend import Response, read_all
from _background import Child
from _certificates import await_finding
from _cluster import HOST, free_ports, run
from _http2 import Client
from _locks import surely
from _tap import PATIENCE, SHORT_PATIENCE, poll
from _tls import certificates, client_context, start_with_client_certificates
from _users import order

pytestmark = pytest.mark.together

SENDS_PROXY, SENDS_HEADERS, CLIENT = "127.0.0.2", "127.0.0.3", "127.0.0.9"
SIGNATURE = b"\r\n\r\n\0\r\nQUIT\n"


def version_1(client):
    return f"PROXY TCP4 {client} 192.0.2.80 4711 80\r\n".encode()


def version_2(client, extensions=b""):
    block = socket.inet_aton(client) + socket.inet_aton("192.0.2.80") + struct.pack(">HH", 4711, 80)
    return SIGNATURE + b"\x21\x11" + struct.pack(">H", 12 + len(extensions)) + block + extensions


@pytest.fixture(scope="module")
def node(start_node, tmp_path_factory):
    folder = tmp_path_factory.mktemp("proxy")
    web, inner = free_ports(2)
    options = {
        "proxy-listeners": f"web={web} redirect=8443, inner={HOST}:{inner}",
        "proxy-protocol-networks": SENDS_PROXY,
        "proxy-trusted-networks": f"{SENDS_HEADERS},10.9.0.0/16",
        "proxy-access-log": folder / "access.log",
        "proxy-access-log-format": "json",
        "enable-debug-command": "local",
    }
    words = [f"--{name}={value}" for name, value in options.items()]
    node = start_node(shards=2, options=words, proxy=True, amqp=True, mqtt=True, s3=True)
    node.web, node.inner, node.access_log = (HOST, web), (HOST, inner), folder / "access.log"
    return node


def connect(address, source):
    return socket.create_connection(address, SHORT_PATIENCE, source_address=(source, 0))


def ask(site, address, target="/", source=HOST, first=b"", method="GET", tls=None, **headers):
    with contextlib.closing(http.client.HTTPConnection(*address)) as client:
        client.sock = connect(address, source)
        client.sock.sendall(first)
        if tls:
            client.sock = tls.wrap_socket(client.sock, server_hostname=HOST)
        named = {name.replace("_", "-"): value for name, value in headers.items()}
        client.request(method, target, None, {"host": site.name, **named})
        return Response(client.getresponse())


def logged(node, **fields):
    """Waits for a line of the access log with these fields."""

    def find():
        lines = map(json.loads, node.access_log.read_text().split("\n")[:-1])
        return next((line for line in lines if fields.items() <= line.items()), None)

    return poll(find, PATIENCE, f"a line with {fields}", OSError)


@contextlib.contextmanager
def running(command, port):
    with Child(command) as child:
        poll(lambda: connect((HOST, port), HOST).close() is None, PATIENCE, command[0], OSError)
        yield child


def haproxy(folder, port, text):
    limits = "defaults\n timeout connect 30s\n timeout client 30s\n timeout server 30s\n"
    (folder / "haproxy.cfg").write_text(limits + text + "\n")
    return running(["/usr/sbin/haproxy", "-db", "-n", "64", "-f", folder / "haproxy.cfg"], port)


def nginx(folder, port, servers):
    kinds = ("client_body", "proxy", "fastcgi", "uwsgi", "scgi")
    paths = "".join(f"{kind}_temp_path {folder}/{kind};" for kind in kinds)
    (folder / "nginx.conf").write_text(
        f"daemon off; master_process off; pid {folder}/pid; events {{}}\n"
        f"http {{ access_log off; {paths} {servers} }}\n"
    )
    return running(["/usr/sbin/nginx", "-e", "stderr", "-c", folder / "nginx.conf"], port)


def test_a_route_is_served_only_by_its_listeners(node, site):
    site.add()
    site.route(listeners="default")
    site.route("-all", path="/both")
    site.route("-inner", path="/both", listeners=["inner"], response_headers={"set": {"In": "1"}})
    assert ask(site, node.proxy).status == 200 and ask(site, node.inner).cause == "no-route"
    assert "In" not in ask(site, node.proxy, "/both").headers
    assert "In" in ask(site, node.inner, "/both").headers


def test_a_listener_redirects_all_but_challenges_and_its_own_routes(node, site):
    site.add()
    site.route("-plain", path="/plain", listeners="web")
    answer = ask(site, node.web, "/a//b?c", host=f"{site.name}:80")
    assert (answer.status, answer.headers["Location"]) == (301, f"https://{site.name}:8443/a//b?c")
    assert ask(site, node.web, method="POST").status == 308
    assert ask(site, node.web, "/{a}%20").headers["Location"].endswith(":8443/%7Ba%7D%20")
    assert ask(site, node.web, "/plain").status == 200
    assert ask(site, node.web, "/.well-known/acme-challenge/token").status == 200
    assert ask(site, node.web, "/.well-known/acme-challenge/../../a").status == 301
    assert ask(site, node.web, x_forwarded_proto="https").status == 301
    assert ask(site, node.web, source=SENDS_HEADERS, x_forwarded_proto="https").status == 200


def test_a_tcp_route_takes_no_clients_from_a_listener(node, site):
    site.add()
    site.route("-tcp", port=node.web[1])
    assert {ask(site, node.web).status for _ in range(20)} == {301}
    surely(node, "PROXY.DELETE", "route", f"{site.name}-tcp")


def test_a_tcp_route_takes_no_port_of_another_door(node, site):
    site.add()
    site.route("-tcp", port=node.resp[1])
    assert "resp-port" in await_finding(node, "route-port-unavailable", 10)["what"]
    assert {node.resp_client().call("PING") for _ in range(10)} == {"PONG"}
    surely(node, "PROXY.DELETE", "route", f"{site.name}-tcp")


@pytest.mark.parametrize(
    "text", ["web", "web=80 ssl", "a=80,a=81", "default=80", "a=6379", "a=80,b=127.0.0.1:80"]
)
def test_wrong_listeners_are_refused(text):
    done = run("config", "--proxy-listeners", text)
    assert done.returncode != 0 and "proxy-listeners" in done.stderr


def test_only_a_trusted_balancer_names_the_client_in_headers(node, site):
    backend = site.add()
    site.route(
        limit={"by": "address", "calls": 1, "per": "1h"},
        before="request.headers.client = request.address",
    )
    claims = {
        "x_forwarded_for": "6.6.6.6, 192.0.2.1, 10.9.0.1",
        "x_forwarded_proto": "https",
        "x_forwarded_host": "shop.example",
        "x_forwarded_port": "443",
        "forwarded": "for=7.7.7.7",
        "connection": "x-forwarded-for",
    }
    names = ["Client", "Forwarded", *(f"X-Forwarded-{one}" for one in ("For", "Proto", "Port"))]
    for source in (HOST, SENDS_HEADERS):
        assert ask(site, node.proxy, source=source, **claims).status == 200
    direct, relayed = ([seen.headers[name] for name in names] for seen in backend.seen)
    assert direct == [HOST, None, HOST, "http", None]
    assert relayed == ["192.0.2.1", None, f"192.0.2.1, 10.9.0.1, {SENDS_HEADERS}", "https", "443"]
    assert backend.seen[1].headers["X-Forwarded-Host"] == "shop.example"
    for client, status in (("192.0.2.1", 429), ("192.0.2.2", 200)):
        assert ask(site, node.proxy, source=SENDS_HEADERS, x_forwarded_for=client).status == status
    logged(node, service=site.name, address="192.0.2.1", status=429, error="rate-limit")


def test_a_forwarded_host_does_not_reach_other_clients_through_the_cache(node, site):
    site.add().act = lambda one: one.answer(
        200, one.headers["X-Forwarded-Host"].encode(), Cache_Control="max-age=60"
    )
    site.route(cache="60s")
    assert ask(site, node.proxy, source=SENDS_HEADERS, x_forwarded_host="other").body == b"other"
    assert ask(site, node.proxy, source=SENDS_HEADERS).body == site.name.encode()


@pytest.mark.parametrize("header", ["X-Accel-Redirect", "X-Sendfile"])
def test_only_a_balancer_gets_a_response_whose_body_it_has_to_send(node, site, header):
    site.add().act = lambda one: one.answer(200, b"", **{header: "/files/7"})
    refused = ask(site, node.proxy)
    assert (refused.status, refused.cause) == (502, "delegated-body")
    assert header not in refused.headers
    assert ask(site, node.proxy, source=SENDS_HEADERS).headers[header] == "/files/7"
    site.route(response_headers={"remove": [header]})
    assert ask(site, node.proxy).status == 200


@pytest.mark.parametrize(
    ("door", "method", "target", "body"),
    [
        ("s3", "GET", "/office/k", None),
        ("s3", "GET", "/webhdfs/v1/office/k?op=GETFILESTATUS", None),
        ("http", "POST", "/v1/command", '["FILE.GET", "office/k"]'),
    ],
)
def test_a_bucket_policy_judges_the_client_of_a_balancer(node, door, method, target, body):
    outside = {"NotIpAddress": {"aws:SourceIp": [SENDS_HEADERS, HOST, "198.51.100.0/24"]}}
    denial = {"Effect": "Deny", "Principal": "*", "Action": "s3:*", "Condition": outside}
    denial["Resource"] = ["arn:aws:s3:::office", "arn:aws:s3:::office/*"]
    with node.resp_client() as client:
        client.call("FILE.CREATE", "office")
        client.call("FILE.PUT", "office/k", "v")
        client.call("FILE.POLICY", "office", "SET", json.dumps({"Statement": [denial]}))

    def statuses(source, *clients, header="X-Forwarded-For"):
        with contextlib.closing(http.client.HTTPConnection(*getattr(node, door))) as link:
            link.sock = connect(getattr(node, door), source)
            for one in clients:
                link.request(method, target, body, {header: one} if one else {})
                yield Response(link.getresponse()).status

    inner, outer = "198.51.100.7", "203.0.113.9"
    clients = inner, f"{inner}, 10.9.0.1", outer, f"{inner}, {outer}", "unknown", None
    assert list(statuses(SENDS_HEADERS, *clients)) == [200, 200, 403, 403, 403, 200]
    assert list(statuses("127.0.0.77", inner)) == [403]
    for header in "X-Forwarded-For", "X-Real-IP":
        assert list(statuses(HOST, inner, outer, header=header)) == [200, 403]
    chains = f"{inner}, {inner}", f"{outer}, {inner}", ",".join([outer, *9 * [inner]])
    assert list(statuses(HOST, *chains)) == [200, 403, 403]
    if target == "/office/k":
        denial["Condition"] = {"Bool": {"aws:SecureTransport": "false"}}
        node.call("FILE.POLICY", "office", "SET", json.dumps({"Statement": [denial]}))
        for source, wanted in (SENDS_HEADERS, [200, 403]), (HOST, [403, 403]):
            assert list(statuses(source, "https", "http", header="X-Forwarded-Proto")) == wanted
        node.call("FILE.POLICY", "office", "SET", "")


def test_requests_of_http2_meet_the_same_rules(node, site):
    backend = site.add()
    with connect(node.web, SENDS_HEADERS) as connection:
        client = Client(connection, site.name)
        claims = [("x-forwarded-for", "192.0.2.7"), ("x-forwarded-proto", "https")]
        assert client.ask(path="/a//%7E", fields=claims).head[":status"] == "200"
        assert client.ask(path="/b").head["location"] == f"https://{site.name}:8443/b"
    with connect(node.inner, SENDS_PROXY) as connection:
        connection.sendall(version_2("192.0.2.8"))
        assert Client(connection, site.name).ask(fields=claims).head[":status"] == "200"
    assert [(one.target, one.headers["X-Forwarded-For"]) for one in backend.seen] == [
        ("/a//%7E", f"192.0.2.7, {SENDS_HEADERS}"),
        ("/", "192.0.2.8"),
    ]
    logged(node, host=site.name, protocol="HTTP/2.0", address="192.0.2.7", target="/a//%7E")
    logged(node, host=site.name, address=SENDS_HEADERS, status=301)


def say(address, source, *pieces):
    with connect(address, source) as client:
        client.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
        with contextlib.suppress(OSError):
            for piece in pieces:
                client.sendall(piece)
            client.shutdown(socket.SHUT_WR)
            return read_all(client)
        return b""


def test_the_proxy_protocol_is_required_from_trusted_networks_and_refused_from_others(node):
    info = b"CLIENT INFO\r\n"
    for header in (version_1("192.0.2.1"), version_2("192.0.2.1", b"\x04\x13\x88" + bytes(5000))):
        for pieces in ([header], [*(bytes([byte]) for byte in header[:40]), header[40:]]):
            assert b" addr=192.0.2.1:4711 " in say(node.resp, SENDS_PROXY, *pieces, info)
    assert SENDS_PROXY.encode() in say(node.resp, SENDS_PROXY, SIGNATURE + b"\x20\0\0\0" + info)
    assert b"addr=192.0.2.1" not in say(node.resp, HOST, version_1("192.0.2.1") + info)
    assert say(node.resp, SENDS_PROXY, info) == b""
    poll(lambda: "sent no valid PROXY header" in node.log(), PATIENCE, "the warning")


def test_an_address_from_a_header_has_no_rights_of_loopback(node):
    debug = b"DEBUG SLEEP 0\r\n"
    assert say(node.resp, HOST, debug) == b"+OK\r\n"
    assert say(node.resp, SENDS_PROXY, version_1(HOST) + debug).startswith(b"-")


def test_other_ports_take_the_header_too(node):
    request = f"GET /livez HTTP/1.1\r\nHost: {HOST}\r\n\r\n".encode()
    mqtt_connect = b"\x10\x0c\0\x04MQTT\x04\x02\0\0\0\0"
    for address, first, answer in (
        (node.http, request, b"HTTP/1.1 200"),
        (node.s3, request, b"HTTP/1.1 40"),
        (node.amqp, b"AMQP\0\0\x09\x01", b"\x01\0\0"),
        (node.mqtt, mqtt_connect, b"\x20\x02\0\0"),
    ):
        with connect(address, SENDS_PROXY) as client, client.makefile("rb") as stream:
            client.sendall(version_2("192.0.2.1") + first)
            assert stream.read(len(answer)) == answer


def test_haproxy_and_nginx_name_their_clients(node, site, tmp_path):
    backend = site.add()
    ports = free_ports(4)
    proxy = "{}:{}".format(*node.proxy)
    server = f"server a {proxy} source"
    text = f"""listen one\n bind {HOST}:{ports[0]}\n {server} {SENDS_PROXY} send-proxy
        listen two\n bind {HOST}:{ports[1]}\n {server} {SENDS_PROXY} send-proxy-v2 \
            proxy-v2-options crc32c
        listen three\n bind {HOST}:{ports[2]}\n mode http\n option forwardfor
            {server} {SENDS_HEADERS}"""
    servers = f"""server {{ listen {HOST}:{ports[3]}; location / {{
        proxy_pass http://{proxy}; proxy_bind {SENDS_HEADERS}; proxy_set_header Host $host;
        proxy_set_header X-Forwarded-For $proxy_add_x_forwarded_for; }} }}"""
    with haproxy(tmp_path, ports[2], text), nginx(tmp_path, ports[3], servers):
        for port in ports:
            assert ask(site, (HOST, port), source=CLIENT, x_forwarded_for="6.6.6.6").status == 200
            assert backend.seen[-1].headers["X-Forwarded-For"].split(",")[0] == CLIENT


@pytest.mark.parametrize("version", ["v1", "v2"])
def test_haproxy_and_nginx_learn_each_client_from_the_proxy(node, site, tmp_path, version):
    plain, secure, tcp = free_ports(3)
    certificates(tmp_path)
    files = [(tmp_path / f"server.{kind}").read_text() for kind in ("crt", "key")]
    (tmp_path / "both.pem").write_text("".join(files))
    text = f"""frontend all\n mode http
        bind {HOST}:{secure} accept-proxy ssl crt {tmp_path}/both.pem
        http-request return content-type text/plain lf-string "%[src] %[dst]" """
    servers = f"""server {{ listen {HOST}:{plain} proxy_protocol;
        return 200 "$proxy_protocol_addr $connection_requests"; }}"""
    with haproxy(tmp_path, secure, text), nginx(tmp_path, plain, servers):
        site.policy(proxy_protocol=version)
        site.register(site.name, plain, "HTTP", "/", "EVERY", 100)
        poll(lambda: site.ask().status == 200, PATIENCE, "a passed health check")
        request = "GET / HTTP/1.1\r\nHost: {}\r\nX-Forwarded-For: 192.0.2.{}\r\n\r\n"
        requests = (request.format(site.name, number).encode() for number in (1, 1, 2, 1))
        bodies = re.findall(rb"192\.0\.2\.\d \d", say(node.proxy, SENDS_HEADERS, *requests))
        assert bodies == [b"192.0.2.1 1", b"192.0.2.1 2", b"192.0.2.2 1", b"192.0.2.1 1"]

        site.route("-tcp", port=tcp)
        address, header = (HOST, tcp), version_2("192.0.2.3")
        poll(lambda: ask(site, address).body == f"{HOST} 1".encode(), PATIENCE, "the port", OSError)
        assert ask(site, address, source=SENDS_PROXY, first=header).body == b"192.0.2.3 1"
        logged(node, route=f"{site.name}-tcp", protocol="TCP", address="192.0.2.3")

        surely(node, "SERVICE.DEREGISTER", site.name, site.name)
        site.policy(proxy_protocol=version, tls={"ca": (tmp_path / "ca.crt").read_text()})
        site.register(f"{site.name}-tls", secure)
        answer = ask(site, node.proxy, source=SENDS_PROXY, first=header)
        assert answer.body == b"192.0.2.3 192.0.2.80"


def test_the_access_log_follows_a_rotation(node, site):
    backend = site.add()
    ask(site, node.inner, "/a//b?c", user_agent='x"\\\xe4')
    line = logged(node, service=site.name, target="/a//b?c", status=200, listener="inner")
    assert (line["bytes"], line["instance"]) == (len(backend.id), f"{HOST}:{backend.server_port}")
    assert line["user_agent"] == 'x"\\\ufffd'
    assert re.fullmatch(r"\d{4}-\d\d-\d\dT\d\d:\d\d:\d\d\.\d{3}Z", line["time"])
    node.access_log.rename(node.access_log.with_suffix(".1"))
    say(node.proxy, CLIENT, b"nonsense\r\n\r\n")
    logged(node, address=CLIENT, status=400, error="bad-request")


def test_the_access_log_names_the_instance_that_has_failed(node, site):
    closed, tcp = free_ports(2)
    site.register(site.name, closed)
    site.route("-tcp", port=tcp)
    failed = {"error": "unreachable", "instance": f"{HOST}:{closed}"}
    poll(lambda: site.ask().status == 502, PATIENCE, "the instance")
    logged(node, route=site.name, **failed)
    with poll(lambda: socket.create_connection((HOST, tcp)), PATIENCE, "the port", OSError):
        logged(node, route=f"{site.name}-tcp", **failed)


def test_reading_the_rules_is_no_change_in_the_audit_log(node, site):
    surely(node, "PROXY.LIST", "route")
    surely(node, "PROXY.STATS")
    changes = {one["what"] for one in order(node, "audit", "--kind", "change")["events"]}
    assert changes & {"proxy.set", "proxy.list", "proxy.stats"} == {"proxy.set"}


def test_a_tls_listener_takes_the_header_first_and_a_full_disk_stops_no_request(
    start_cluster, sites, tmp_path
):
    certificates(tmp_path)
    (port,) = free_ports(1)
    log = tmp_path / "access.log"
    log.symlink_to("/dev/full")
    options = [f"--proxy-listeners=secure={port} tls", f"--proxy-access-log={log}"]
    options += [f"--proxy-protocol-networks={SENDS_PROXY}", f"--proxy-protocol-ports={port}"]
    node = start_cluster(nodes=1, options=options).nodes[0]
    site = sites(node)
    site.add()
    request = f"GET / HTTP/1.1\r\nHost: {site.name}\r\n\r\n".encode()
    assert b"HTTP" not in say((HOST, port), HOST, request)
    assert say(node.resp, SENDS_PROXY, b"PING\r\n") == b"+PONG\r\n"
    node.terminate()
    # The listener does not ask for the client certificates that the other ports need.
    for name, file in (("cert", "server.crt"), ("key", "server.key"), ("client-ca", "ca.crt")):
        node.options = [*node.options, f"--tls-{name}={tmp_path / file}"]
    node.start()
    trust = ssl.create_default_context(cafile=tmp_path / "ca.crt")

    def ask_securely(**headers):
        header = version_1("192.0.2.1")
        return ask(site, (HOST, port), '/"', SENDS_PROXY, header, tls=trust, **headers).status

    poll(lambda: ask_securely() == 200, PATIENCE, "a request with TLS", OSError)
    poll(lambda: "drops lines of its access log" in node.log(), PATIENCE, "the warning")
    os.unlink(log)
    assert ask_securely(referer='a" "b\xe4', user_agent="curl") == 200
    line = (
        r"192\.0\.2\.1 - - \[\d\d/\w{3}/\d{4}(:\d\d){3} \+0000\] "
        r'"GET /\\x22 HTTP/1\.1" 200 \d+ "a\\x22 \\x22b\\xE4" "curl"\n'
    )
    poll(lambda: re.search(line, log.read_text()), PATIENCE, "the line", OSError)


def test_a_client_certificate_keeps_what_the_header_has_said(start_cluster, sites, tmp_path):
    certificates(tmp_path, "ann")
    options = [f"--proxy-protocol-networks={SENDS_PROXY}"]
    node = start_cluster(nodes=1, options=options, proxy=True).nodes[0]
    site = sites(node)
    with socket.create_server((HOST, 0)) as service:
        service.settimeout(SHORT_PATIENCE)
        site.register(site.name, service.getsockname()[1])
        site.policy(proxy_protocol="v1")
        (port,) = free_ports(1)
        site.route("-tcp", port=port, tls=True)
        node.terminate()
        start_with_client_certificates(node, tmp_path)
        with poll(
            lambda: connect((HOST, port), SENDS_PROXY), PATIENCE, "the port", OSError
        ) as plain:
            plain.sendall(version_1("192.0.2.1"))
            with client_context(tmp_path, "ann").wrap_socket(plain, server_hostname=HOST):
                with service.accept()[0] as taken, taken.makefile("rb") as stream:
                    assert stream.readline() == version_1("192.0.2.1")
