"""The Consul port, and Consul's forms of DNS. `./dev soak consul` compares both with Consul."""
import concurrent.futures
import json
import os
import select
import urllib.parse

import dns.flags
import grpc
import pytest
from _cli import CHECK_FAILED, asterias, told
from _cluster import Cluster, fetch, kill_together, run
from _consul import Consul, answer_of
from _locks import surely
from _names import Backend, ask, instances, records, register
from _sandbox import tell
from _tap import PATIENCE, poll
from _users import close, logged_in
from _web import QuietHandler, WebServer

OPTIONS = "--dns-zone consul --consul-deregister-min 100ms --check-networks 127.0.0.0/29".split()
TOKEN = "1a2b3c4d-0000-4000-8000-123456789abc"

pytestmark = [
    pytest.mark.together,
    pytest.mark.cluster(nodes=1, shards=2, dns=True, consul=True, options=OPTIONS),
]


@pytest.fixture
def node(shared_cluster):
    return shared_cluster.nodes[0]


@pytest.fixture
def consul(node):
    return Consul(node.consul)


def test_each_machine_is_an_agent_with_its_own_ids(node, consul):
    other = Consul(node.consul, "127.0.0.2")
    consul.register("Web", ID="Web:1", Tags=["A", "v1.2"], Address="10.0.0.1", Port=80)
    other.put("agent/service/register", {"name": "Web", "id": "Web:1", "meta": {"k": "v"}})
    first, second = consul.get("catalog/service/web")
    assert (first["Node"], first["ServiceAddress"]) == ("ip-127-0-0-1", "10.0.0.1")
    assert (second["Address"], second["ServiceMeta"]) == ("127.0.0.2", {"k": "v"})
    assert consul.get("catalog/services")["Web"] == ["A", "v1.2"]
    assert len(consul.ids("web?tag=a&tag=v1.2")) == len(instances(node, "WHERE", "k=v")) == 1
    for text, count in (
        ('"A" in Service.Tags', 1),
        ('not (Service.Port == 80 or Service.Meta["k"] != v)', 1),
        ("Service.Tags is not empty and Node.Node matches `^ip-`", 1),
        ("Service.Meta.missing != x", 2),
        ('Service.Meta.missing == ""', 0),
        ('Service.Kind == "" and Service.Connect.Native == false', 2),
        ("Service.Proxy.DestinationServiceName != x", 2),
    ):
        assert len(consul.ids("web?filter=" + urllib.parse.quote(text))) == count, text
    for text in "Service.Prot == 80", "Service.Port.x == 80", "Service.Meta.k == 'v'":
        path = "health/service/web?filter=" + urllib.parse.quote(text)
        assert consul.ask("GET", path).status == 400, text
    other.put("agent/service/deregister/Web:1")
    assert other.get("agent/services") == {} and "Web:1" in consul.get("agent/services")
    assert consul.get("catalog/node/ip-127-0-0-2") is None
    own = other.get("catalog/node/" + other.get("agent/self")["Config"]["NodeName"])
    assert (own["Node"]["Address"], own["Services"]) == ("127.0.0.2", {})


def test_a_long_filter_on_a_large_instance_has_the_same_result_in_turns(node):
    agent = Consul(node.consul, "127.0.0.5")
    agent.register("wide", Port=80, Tags=["t" * 20_000])
    none = " or ".join(f"Service.Port == {port}" for port in range(100, 300))
    for text, count in (
        (none, 0),
        (f"{none} or Service.Port == 80", 1),
        (f"not ({none}) and Service.Port == 80", 1),
        (f"not (not ({none}) and Service.Port == 80)", 0),
    ):
        assert len(agent.ids("wide?filter=" + urllib.parse.quote_plus(text, "=()"))) == count
    agent.put("agent/service/deregister/wide")


def test_dns_has_tags_nodes_addresses_and_host_names(node, consul):
    consul.register("api", ID="a", Tags=["Blue", "v1.2"], Address="10.0.0.1", Port=80)
    consul.register("api", ID="b", Port=81, Weights={"Passing": 5})
    consul.register("alias", Address="blue.api.service.consul")
    register(node, "outside", "o1", "db.example", 5432, "TAG", "main")
    instances(node)
    at_address = "1 1 80 0a000001.addr.dc1.consul."
    for name, kind, expected in (
        ("api.service", "A", ["10.0.0.1", "127.0.0.1"]),
        ("api.service.dc1", "SRV", [at_address, "1 5 81 ip-127-0-0-1.node.dc1.consul."]),
        ("v1.2.api.service.dc1", "A", ["10.0.0.1"]),
        ("2.api.service", "A", []),
        ("_api._blue.service", "SRV", [at_address]),
        ("_api._blue", "SRV", [at_address]),
        ("green.api.service", "A", "NXDOMAIN"),
        ("api.service.dc2", "A", "SERVFAIL"),
        ("0a000001.addr.dc1", "A", ["10.0.0.1"]),
        ("ip-127-0-0-1.node", "A", ["127.0.0.1"]),
        ("alias.service", "A", ["10.0.0.1", "blue.api.service.consul."]),
        ("main.outside.service", "A", ["db.example."]),
        ("outside.service", "SRV", ["1 1 5432 db.example."]),
    ):
        assert records(node, f"{name}.consul.", kind) == expected, (name, kind)


def test_a_large_answer_is_not_truncated_and_each_target_has_its_address(node):
    for number in range(150):
        register(node, "many", f"m{number}", f"10.1.0.{number}", 80)
    instances(node)
    for size, least in ((512, 7), (1232, 19), (8192, 130)):
        response = ask(node, "many.service.consul.", "SRV", use_edns=0, payload=size)
        assert not response.flags & dns.flags.TC and len(response.answer[0]) >= least
        assert {one.target for one in response.answer[0]} == {s.name for s in response.additional}
    assert len(records(node, "many.service.consul.", "SRV", tcp=True)) == 150


def test_a_blocking_query_returns_only_for_a_change_of_its_result(consul):
    def wait_for(path):
        index = consul.index(path)
        return index, consul.send("GET", f"{path}&index={index}&wait=80s")

    beat = {"TTL": "10m", "Status": "passing"}
    consul.register("watched", ID="w1", Tags=["a"], Check=beat)
    index, waiting = wait_for("health/service/watched?tag=a")
    consul.put("agent/check/pass/service:w1")
    consul.register("watched", ID="w1", Tags=["a"], Check=beat)
    assert consul.index(f"health/service/watched?index={index}&wait=1ms") == index
    consul.register("unwatched")
    assert consul.index("health/service/watched") == index
    assert not select.select([waiting.sock], [], [], 0)[0]

    listed = consul.index("catalog/services")
    consul.put("agent/check/warn/service:w1?note=slow")
    answer = answer_of(waiting)
    assert json.loads(answer.body)[0]["Checks"][0]["Output"] == "slow"
    assert int(answer.headers["X-Consul-Index"]) > index
    assert consul.index("catalog/services") == listed and consul.ids("watched?passing") == []

    index, waiting = wait_for("health/service/watched?stale")
    consul.put("agent/service/deregister/w1")
    answer = answer_of(waiting)
    assert json.loads(answer.body) == [] and int(answer.headers["X-Consul-Index"]) > index


def test_checks_of_http_tcp_and_grpc_follow_their_targets(consul):
    serving = {b"": b"\x08\x01", b"\x0a\x02db": b"\x08\x02"}
    check = grpc.unary_unary_rpc_method_handler(lambda request, _: serving[request])
    handler = grpc.method_handlers_generic_handler("grpc.health.v1.Health", {"Check": check})
    server = grpc.server(concurrent.futures.ThreadPoolExecutor(2), [handler])
    port = server.add_insecure_port("127.0.0.1:0")
    server.start()
    with Backend("127.0.0.1", 429) as busy, Backend("127.0.0.9") as forbidden:
        away = f"http://{forbidden.host}:{forbidden.port}/"
        with (
            Backend("127.0.0.2", 302, f"http://127.0.0.1:{busy.port}/up") as moved,
            Backend("127.0.0.2", 302, away) as misleading,
        ):
            targets = [
                {"HTTP": f"http://127.0.0.2:{moved.port}/"},
                {"HTTP": f"http://127.0.0.2:{misleading.port}/"},
                {"TCP": f"localhost:{busy.port}"},
                {"GRPC": f"127.0.0.1:{port}"},
                {"GRPC": f"127.0.0.1:{port}/db"},
            ]
            consul.register("probed", Checks=[one | {"Interval": "1s"} for one in targets])
            poll(
                lambda: all(c["Output"] for c in consul.get("health/checks/probed")),
                PATIENCE,
                "all",
            )
            assert consul.statuses("probed") == "warning critical passing passing critical".split()
            refused = {"Name": "x", "HTTP": away, "Interval": "1s"}
            assert consul.ask("PUT", "agent/check/register", refused).status == 403
            consul.put("agent/service/deregister/probed")
        assert forbidden.paths == []
    server.stop(0)


def test_a_registration_may_have_the_loose_forms_that_consul_takes(consul):
    logins = {}

    class Handler(QuietHandler):
        def do_GET(self):
            logins[self.path] = self.headers.get_all("Authorization")
            self.send_response(200)
            self.end_headers()

    with WebServer(Handler, "127.0.0.1") as server:
        url = f"http://me:p%40ss@127.0.0.1:{server.server_address[1]}"
        checks = [
            {"HTTP": f"{url}/é?to=a@b c", "DeregisterCriticalServiceAfter": "-1s"},
            {"HTTP": f"{url}/own", "Header": {"authorization": ["Bearer t"]}},
        ]
        checks = [one | {"Interval": "1s"} for one in checks]
        more = {"Checks": checks, "tagged_addresses": {"lan": {"address": "127.0.0.1", "port": 1}}}
        consul.register("loose", Kind="typical", Tags=[None], Meta={"a": None}, **more)
        poll(lambda: consul.statuses("loose") == ["passing"] * 2, PATIENCE, "both checks")
        (entry,) = consul.get("/health/service/loose")
        consul.put("agent/service/deregister/loose")
    assert logins == {"/%c3%a9?to=a@b%20c": ["Basic bWU6cEBzcw=="], "/own": ["Bearer t"]}
    assert (entry["Service"]["Tags"], entry["Service"]["Meta"]) == ([""], {"a": ""})
    assert entry["Service"]["TaggedAddresses"] == {"lan": {"Address": "127.0.0.1", "Port": 1}}
    assert "me:" not in json.dumps(entry)


def test_maintenance_and_the_checks_of_a_node_hide_its_services(node):
    agent = Consul(node.consul, "127.0.0.3")
    agent.register("kept")
    for path in ("agent/service/maintenance/kept", "agent/maintenance"):
        agent.put(f"{path}?enable=true")
        assert agent.ids("kept?passing") == []
        assert agent.ask("GET", "agent/health/service/id/kept").status == 503
        assert records(node, "kept.service.consul.") == "NXDOMAIN"
        agent.put(f"{path}?enable=false")
        assert agent.ids("kept?passing") == ["kept"]
    assert instances(node, "NAME", "consul/nodes", "ALL") == {}

    rack = {"Node": "rack", "Address": "10.2.0.1"}
    agent.put("catalog/register", rack | {"Service": {"Service": "old"}})
    agent.put("catalog/register", rack | {"Address": "10.2.0.2", "Check": {"Name": "disk"}})
    [entry] = agent.get("health/service/old")
    assert (entry["Node"]["Address"], entry["Checks"][0]["Status"]) == ("10.2.0.2", "critical")
    agent.put("catalog/deregister", {"Node": "rack"})
    assert agent.ids("old") == [] and instances(node, "NAME", "consul/nodes", "ALL") == {}


def test_the_copies_of_a_node_are_bounded(node):
    agent = Consul(node.consul, "127.0.0.4")
    for number in range(70):
        agent.register("crowd", ID=f"c{number}")
    check = {"Name": "large", "TTL": "10m", "Notes": "n" * 500_000}
    answer = agent.ask("PUT", "agent/check/register", check)
    assert answer.status == 400 and b"consul-node-bytes-max" in answer.body
    agent.put("catalog/deregister", {"Node": "ip-127-0-0-4"})


def test_an_instance_that_stays_critical_is_removed_and_leaves_nothing(node, consul):
    leases = node.metric("asterias_leases")
    check = {"TTL": "10m", "Status": "passing", "DeregisterCriticalServiceAfter": "100ms"}
    consul.register("brief", Check=check)
    [identity] = instances(node, "NAME", "brief")
    surely(node, "PROXY.SET", "drain", identity, "{}")
    consul.register("brief", Check=check | {"TTL": "100ms"})
    poll(lambda: "brief" not in consul.get("catalog/services"), PATIENCE, "its removal")
    assert surely(node, "PROXY.LIST", "drain") == [] and node.metric("asterias_leases") == leases


@pytest.mark.soak("consul")
def test_the_metrics_of_a_service_end_with_it(node, consul):
    """The Consul port and DNS answer as Consul does, and Prometheus and Traefik discover."""
    with Backend("127.0.0.1") as backend:
        consul.register("called", Port=backend.port)
        instances(node)
        surely(node, "SERVICE.CALL", "called", "GET", "/")
    assert 'service="called"' in fetch(node.http, "/metrics")
    consul.put("agent/service/deregister/called")
    poll(
        lambda: 'service="called"' not in fetch(node.http, "/metrics"),
        PATIENCE,
        "their end",
    )


def test_what_is_not_served_is_empty_or_refused_by_name(consul):
    service = "agent/service/register"
    for method, path, body, status, text in (
        ("GET", "kv/config/?recurse", None, 404, ""),
        ("GET", "session/list", None, 200, "[]"),
        ("GET", "peerings?stale=&wait=60000ms", None, 200, "[]"),
        ("GET", "exported-services", None, 200, "[]"),
        ("GET", "health/ingress/web", None, 200, "[]"),
        ("GET", "health/service/web?peer=far", None, 200, "[]"),
        ("GET", "catalog/gateway-services/edge", None, 200, "[]"),
        ("GET", "agent/members?wan=1", None, 200, "[]"),
        ("PUT", "kv/a", {"a": 1}, 501, "key/value"),
        ("PUT", "session/create", None, 501, "sessions"),
        ("PUT", service, {"Name": "x", "Connect": {"SidecarService": {}}}, 501, "Connect"),
        ("PUT", service, {"Name": "x", "Check": {"Args": ["true"]}}, 501, "Args"),
        ("PUT", service, {"Name": "x", "Port": "80"}, 400, "Port"),
        ("PUT", service, {"Name": "x", "Address": "0.0.0.0"}, 400, "no single machine"),
        ("PUT", "agent/check/pass/none", None, 500, "does not have associated TTL"),
        ("PUT", "agent/service/deregister/a%b", None, 400, "%25"),
        ("GET", service, None, 405, "GET"),
        ("GET", "catalog/services?dc=far", None, 500, "No path to datacenter"),
        ("GET", "catalog/services?index=x", None, 400, "Invalid index"),
        ("GET", "catalog/services?filter=" + "(" * 5000, None, 400, "consul-filter-terms-max"),
    ):
        answer = consul.ask(method, path, body)
        assert answer.status == status and text in answer.body.decode(), (path, answer.body)


def test_a_check_moves_to_the_service_that_registers_its_id(node):
    agent = Consul(node.consul, "127.0.0.6")
    for name in "first", "second":
        agent.register(name, Check={"CheckID": "beat", "TTL": "10m"})
    agent.put("agent/check/pass/beat")
    assert (agent.statuses("first"), agent.statuses("second")) == ([], ["passing"])
    agent.put("catalog/deregister", {"Node": "ip-127-0-0-6"})


def test_a_node_without_a_leader_ends_its_queries_and_tells_the_age_of_its_copy(start_cluster):
    def age():
        return int(consul.ask("GET", "health/service/web?stale").headers["X-Consul-LastContact"])

    node, *others = start_cluster(Cluster(consul=True)).nodes
    consul = Consul(node.consul)
    poll(lambda: consul.register("web") is None and age() == 0, PATIENCE, "a copy", AssertionError)
    waiting = consul.send("GET", f"health/service/web?index={consul.index('health/service/web')}")
    assert consul.ids("web") == ["web"]
    node.call("CONFIG", "SET", "command-timeout", "100ms")
    kill_together(others)
    answer = answer_of(waiting)
    assert answer.status == 500 and b"No cluster leader" in answer.body
    assert 0 < poll(age, PATIENCE, "an age") < 1000 * PATIENCE


def expect_nothing_without_a_token(stranger):
    assert stranger.get("status/leader") and stranger.get("catalog/datacenters") == ["dc1"]
    own = "ip-127-0-0-1"
    empty = {"{}": ["catalog/services", "agent/services", "agent/checks"]}
    empty["null"] = [f"catalog/node/{own}"]
    empty["[]"] = ["catalog/nodes", "catalog/service/secret", "health/service/secret"]
    empty["[]"] += ["health/state/any", f"health/node/{own}", "agent/members"]
    for body, paths in empty.items():
        for path in paths:
            answer = stranger.ask("GET", path).ok()
            assert answer.body.decode().strip() == body, path
            assert answer.headers.get("X-Consul-Index", "1") == "1", path
    for path in "agent/self", "agent/service/shop-web", "agent/health/service/id/shop-web", "kv/a":
        assert stranger.ask("GET", path).status == 403, path
    assert stranger.ask("PUT", "agent/service/register", {"Name": "x"}).status == 403
    assert stranger.ask("PUT", "agent/service/deregister/shop-web").status == 403
    assert Consul(stranger.address, token="a:b").ask("GET", "catalog/services").status == 403


def test_a_repeated_import_leaves_a_deregistered_instance_away(consul, start_cluster):
    node = start_cluster(Cluster(nodes=1, consul=True)).nodes[0]
    target, url = Consul(node.consul), "consul://{}:{}".format(*consul.address)
    for name in "retired", "restarted":
        consul.register(name)
    asterias(node, "import", url)
    (copy,) = target.get("catalog/service/retired")
    target.put("catalog/deregister", {"Node": copy["Node"], "ServiceID": "retired"})
    consul.put("agent/service/deregister/restarted")
    assert "retired" in told(node, "import", url, code=CHECK_FAILED)["left_out"][0]
    consul.register("restarted")
    asterias(node, "import", url, code=CHECK_FAILED)
    assert (target.ids("retired"), target.ids("restarted")) == ([], ["restarted"])
    asterias(node, "import", url, "--replace")
    assert target.ids("retired") == ["retired"]


def test_an_import_copies_and_removes_and_tokens_have_the_rights_of_users(consul, start_cluster):
    cluster = start_cluster(Cluster(nodes=1, consul=True))
    node, url = cluster.nodes[0], "consul://{}:{}".format(*consul.address)
    target = Consul(node.consul)
    consul.register("moved", Tags=["a"], Check={"TTL": "10m", "Status": "warning"})
    consul.register("secret", Address="10.3.0.1", Port=80)
    asterias(node, "import", url, "--compare", code=CHECK_FAILED)
    asterias(node, "import", url)
    assert target.ids("moved?tag=a") == ["moved"] and target.statuses("moved") == ["warning"]
    asterias(node, "import", url, "--compare")
    consul.put("agent/service/deregister/moved")
    assert json.loads(asterias(node, "import", url, "--json"))["removed"] == 1
    assert target.ids("moved") == []

    close(cluster)
    with logged_in(node, "root") as root:
        rules = f"on >{TOKEN} ~shop-* +service.register +service.deregister +service.find".split()
        assert root.call("ACL", "SETUSER", "consul-1a2b3c4d", *rules) == "OK"
    shop = Consul(node.consul, token=TOKEN)
    shop.register("shop-web")
    assert shop.get("catalog/services") == {"shop-web": []} and shop.ids("secret") == []
    expect_nothing_without_a_token(target)
    for path, body in (
        ("agent/service/register", {"Name": "other"}),
        ("agent/service/register", {"Name": "shop-web", "ID": "secret"}),
        ("agent/service/register", {"Name": "shop-web", "Address": "10.3.0.1", "Port": 80}),
        ("agent/service/register", {"Name": "shop-web", "Check": {"TCP": ":1", "Interval": "1s"}}),
        ("agent/service/deregister/secret", None),
        ("agent/maintenance?enable=true", None),
    ):
        assert shop.ask("PUT", path, body).status == 403, (path, body)

    with logged_in(node, "root") as root:
        assert root.call("ACL", "SETUSER", "consul-1a2b3c4d", "+service.check") == "OK"
    with Backend("127.0.0.1") as foreign:
        with logged_in(node, "root") as root:
            root.call("SERVICE.REGISTER", "foreign", "f1", foreign.host, foreign.port)
        check = {"HTTP": f"http://{foreign.host}:{foreign.port}/", "Interval": "1s"}
        for more, status in (
            ({"Body": "x"}, 403),
            ({"Method": "POST"}, 403),
            ({"Header": {"Asterias-User": ["root"]}}, 403),
            ({}, 200),
        ):
            body = {"Name": "shop-web", "Check": check | more}
            assert shop.ask("PUT", "agent/service/register", body).status == status, more


@pytest.mark.namespaces
def test_a_service_without_a_check_fails_with_its_machine(start_cluster):
    options = ["--check-networks", "10.77.0.0/29"]
    (node,) = start_cluster(nodes=1, consul=True, options=options).nodes
    machines = lost, kept, forbidden = "10.77.0.1", "10.77.0.2", "10.77.0.9"
    inner, remote = "10.77.0.3", "10.77.0.4"
    for address in (*machines, inner, remote):
        tell("ip", "address", "add", f"{address}/32", "dev", "lo")
    for machine in machines:
        Consul(node.consul, machine).register("web", ID=machine, Port=80)
    # One service is in a container on the lost machine, and a tool there has registered another.
    Consul(node.consul, lost).register("web", ID="inner", Address=inner, Port=80)
    Consul(node.consul, lost).register("web", ID="remote", Address=remote, Port=80)
    consul = Consul(node.consul)

    def checks():
        return {
            entry["Service"]["ID"]: [(one["CheckID"], one["Status"]) for one in entry["Checks"]]
            for entry in consul.get("health/service/web")
        }

    alive = [("serfHealth", "passing")]
    expected = {lost: alive, kept: alive, forbidden: [], "inner": alive, "remote": alive}
    poll(lambda: checks() == expected, PATIENCE, "the answers of the machines")
    for address in (lost, inner):
        tell("ip", "address", "del", f"{address}/32", "dev", "lo")
    why = "why", "--json", "--node-address", "%s:%d" % node.http
    poll(lambda: "of the instance '10-77-0-9" in run(*why).stdout, PATIENCE, "the warning")
    poll(lambda: set(consul.ids("web?passing")) == {kept, forbidden, "remote"}, PATIENCE, "a loss")
    assert checks()[lost] == [("serfHealth", "critical")]


def test_a_filter_on_checks_finds_a_service_without_a_check_of_its_own(consul):
    consul.register("unchecked", ID="u1", Port=80)
    assert consul.ids("unchecked?filter=Checks.Status==passing") == ["u1"]
    assert consul.ids("unchecked?filter=Checks.Status!=passing") == []


def test_the_deregistration_of_a_native_instance_does_not_claim_success(node, consul):
    register(node, "native", "n1", "10.3.0.1", 80)
    instances(node)
    (entry,) = consul.get("catalog/service/native")
    removal = {"Node": entry["Node"], "ServiceID": entry["ServiceID"]}
    assert answer_of(consul.send("PUT", "catalog/deregister", removal)).status == 409


def test_services_that_need_a_token_move_only_into_a_cluster_with_logins(consul, start_cluster):
    (node,) = start_cluster(nodes=1).nodes
    words = "import", "consul://{}:{}".format(*consul.address), "--node", "%s:%d" % node.resp
    done = run(*words, env=os.environ | {"ASTERIAS_SOURCE_PASSWORD": "token"})
    assert "admits clients without one" in done.stderr
