"""The management API, as far as RabbitMQ answers the same. The requests are those of rabbitmqadmin,
Flower, KEDA, rascal and the Terraform provider. `./dev soak rabbitmq_cases` runs this file against
a RabbitMQ, whose addresses are then in $AMQP_PEER and $AMQP_PEER_HTTP."""
import base64
import hashlib
import os
import urllib.parse

import pytest
from _amqp import confirming, connect, new_name, put
from _cluster import Cluster
from _locks import surely
from _management import Api, quoted
from pika.exceptions import ConnectionClosedByBroker

pytestmark = pytest.mark.together

ALL = {"configure": ".*", "write": ".*", "read": ".*"}
PEEK = {"count": 9, "ackmode": "ack_requeue_true", "encoding": "auto"}


def address_in(variable):
    host, port = os.environ[variable].split(":")
    return host, int(port)


@pytest.fixture(scope="module")
def broker():
    """The addresses of AMQP and of the API. The administrator is guest, as in RabbitMQ."""
    if "AMQP_PEER" in os.environ:
        yield address_in("AMQP_PEER"), address_in("AMQP_PEER_HTTP")
        return
    with Cluster(nodes=1, amqp=True, management=True) as cluster:
        (node,) = cluster.nodes
        assert surely(node, "VHOST.CREATE", "first") in (0, 1)
        Api(node.management).create("users/guest", password="guest", tags="administrator")
        yield node.amqp, node.management
        cluster.expect_alive()


@pytest.fixture
def api(broker):
    return Api(broker[1])


@pytest.fixture
def vhost(api):
    api.create(f"vhosts/{(name := new_name())}")
    return name


@pytest.fixture
def channel(broker, vhost):
    named = {"connection_name": vhost}
    connection = connect(broker[0], virtual_host=vhost, client_properties=named)
    yield confirming(connection)
    if connection.is_open:
        connection.close()


def part(whole, wanted):
    """Compares the members of `wanted`."""
    assert {name: whole.get(name) for name in wanted} == wanted


def publish(api, vhost, exchange, key, payload, encoding="string", **properties):
    body = {"routing_key": key, "payload": payload, "payload_encoding": encoding}
    path = f"exchanges/{vhost}/{exchange}/publish"
    return api.ask("POST", path, body | {"properties": properties})


def new_user(api, tags, vhost=None, **permissions):
    api.create(f"users/{(name := new_name())}", password="secret", tags=tags)
    if vhost:
        api.create(f"permissions/{vhost}/{name}", **ALL | permissions)
    return name, Api(api.address, name, "secret")


def test_overview_nodes_and_health_checks(api, broker):
    overview = api.get("overview")
    assert overview["rabbitmq_version"].startswith("4.2.")
    listeners = [(one["protocol"], one["port"]) for one in overview["listeners"]]
    assert ("amqp", broker[0][1]) in listeners
    counted = {"queues", "exchanges", "connections", "channels", "consumers"}
    assert set(overview["object_totals"]) == counted
    assert api.get("cluster-name") == {"name": overview["cluster_name"]}
    (node,) = api.await_item("nodes", lambda nodes: "mem_used" in nodes[0])
    part(node, {"name": overview["node"], "running": True, "disk_free_alarm": False})
    assert node["mem_used"] > 0 and int(node["os_pid"]) > 0
    assert api.get(f"nodes/{node['name']}?columns=name") == {"name": node["name"]}
    part(api.get("whoami"), {"name": "guest", "tags": ["administrator"]})
    checks = "alarms local-alarms virtual-hosts node-is-quorum-critical protocol-listener/amqp"
    checks += " metadata-store/initialized metadata-store/initialized/with-data"
    for check in (*checks.split(), f"port-listener/{broker[0][1]}"):
        assert api.get(f"health/checks/{check}")["status"] == "ok"
    assert api.get("aliveness-test/%2F") == {"status": "ok"}
    failed = api.ask("GET", "health/checks/protocol-listener/stomp")
    assert (failed.status, failed.body["missing"]) == (503, ["stomp"])
    assert (api.status("GET", "nothing"), api.status("POST", "overview", {})) == (404, 405)


def test_a_vhost_keeps_its_description_and_goes_with_its_contents(api, broker):
    name = quoted(vhost := new_name() + "/a b")
    api.create(f"vhosts/{name}", description="orders", tags="eu,test", default_queue_type="quorum")
    wanted = {"description": "orders", "tags": ["eu", "test"], "default_queue_type": "quorum"}
    part(api.get(f"vhosts/{name}"), {"name": vhost, **wanted})
    assert api.get(f"vhost-limits/{name}") == []
    assert api.status("PUT", f"vhosts/{name}") == 204
    assert api.status("PUT", f"vhosts/{name}", {"description": "mail"}) == 204
    part(api.get(f"vhosts/{name}"), wanted | {"description": "mail"})
    user, _ = new_user(api, "", name)
    api.create(f"queues/{name}/q", durable=True)
    api.create(f"exchanges/{name}/e", type="topic")
    api.create(f"policies/{name}/p", pattern="q", definition={"max-length": 1})
    connection = connect(broker[0], virtual_host=vhost)
    connection.channel().queue_declare("own", exclusive=True)
    assert api.status("DELETE", f"vhosts/{name}") == 204
    with pytest.raises(ConnectionClosedByBroker, match="320"):
        while True:
            connection.process_data_events(1)
    assert [api.status(method, f"vhosts/{name}") for method in ("GET", "DELETE")] == [404, 404]
    assert api.get(f"users/{user}/permissions") == []
    api.create(f"vhosts/{name}")
    assert api.get(f"queues/{name}") == api.get(f"policies/{name}") == []


def test_a_quorum_queue_shows_its_delivery_limit(api, vhost):
    for number, (limit, shown) in enumerate([(None, 20), (3, 3), (-1, "unlimited")]):
        arguments = {"x-queue-type": "quorum"} | ({"x-delivery-limit": limit} if limit else {})
        api.create(path := f"queues/{vhost}/q{number}", durable=True, arguments=arguments)
        assert api.get(path)["delivery_limit"] == shown


def test_queues_are_declared_compared_and_deleted(api, vhost, channel):
    path, arguments = f"queues/{vhost}/a%2Fb", {"x-queue-type": "quorum", "x-max-length": 5}
    api.create(path, durable=True, arguments=arguments)
    wanted = {"name": "a/b", "vhost": vhost, "type": "quorum", "durable": True}
    part(api.get(path), {**wanted, "auto_delete": False, "arguments": arguments})
    assert api.status("PUT", path, {"durable": "true", "arguments": arguments}) == 204
    assert api.status("PUT", path, {"durable": True}) == 400
    api.create(path := f"queues/{vhost}/plain")
    part(api.get(path), {"type": "classic", "durable": False})
    put(channel, "plain", "one")
    assert api.status("DELETE", path + "?if-empty=true") == 400
    assert api.status("DELETE", path + "/contents") == 204
    channel.basic_consume("plain", print)
    assert api.status("DELETE", path + "?if-unused=true") == 400
    assert api.status("DELETE", path + "?if-empty=true") == 204
    assert [api.status(method, path) for method in ("GET", "DELETE")] == [404, 404]
    assert api.status("PUT", "queues/nowhere/q", {}) == 404
    assert api.status("PUT", f"queues/{vhost}/amq.q", {}) == 401
    for body in ("{", {"durable": "perhaps"}, {"arguments": {"x-max-length": "many"}}):
        assert api.status("PUT", path, body) == 400


def test_lists_have_pages_filters_orders_and_columns(api, vhost):
    for name in ("job.1", "job.2", "job.3", "mail"):
        api.create(f"queues/{vhost}/{name}", durable=True)

    def ask(query):
        return api.ask("GET", f"queues/{vhost}?columns=name&{query}")

    def names(query):
        return [one["name"] for one in ask(query).body["items"]]

    counts = {"filtered_count": 3, "item_count": 1, "page_count": 2, "total_count": 4}
    wanted = {"items": [{"name": "job.3"}], "page": 2, "page_size": 2, **counts}
    assert ask("page=2&page_size=2&name=JOB").body == wanted
    keda = "page=1&use_regex=true&pagination=false&page_size=100&name="
    assert names(keda + quoted(r"^JOB\.[12]$")) == ["job.1", "job.2"]
    assert names(keda + quoted("^(?!job).*")) == ["mail"]
    assert names(keda + "none") == []
    assert names("page=1&page_size=3&sort=name&sort_reverse=true") == ["mail", "job.3", "job.2"]
    assert len(ask("name=mail").body) == 4
    for query in ("page=0", "page=3", "page=1&page_size=501", keda + "("):
        assert ask(query).status == 400
    assert "mail" in api.names("queues/") and "mail" not in api.names("queues/%2F")


def test_a_queue_shows_its_depth_its_counters_and_its_consumers(api, vhost, channel):
    channel.queue_declare("q", durable=True)
    put(channel, "q", *"abcde")
    channel.basic_ack(channel.basic_get("q")[0].delivery_tag)
    channel.basic_qos(prefetch_count=1)
    next(channel.consume("q"))
    queue = api.await_item(
        f"queues/{vhost}/q",
        lambda one: one.get("messages_unacknowledged") == 1
        and one.get("message_stats", {}).get("deliver_get") == 2
        and one["message_stats"].get("publish") == 5
        and one.get("consumers")
        and one["consumer_details"],
    )
    part(queue, {"messages": 4, "messages_ready": 3, "consumers": 1})
    assert queue["message_stats"]["ack"] == 1
    assert queue["message_stats"]["publish_details"]["rate"] >= 0
    part(queue["consumer_details"][0], {"prefetch_count": 1, "ack_required": True})
    narrow = api.get(f"queues/{vhost}?columns=name,message_stats.publish")
    assert narrow == [{"name": "q", "message_stats": {"publish": 5}}]


def test_only_one_consumer_of_such_a_queue_is_shown_as_active(api, vhost, channel):
    def await_states(**wanted):
        def states(consumers):
            return {c["consumer_tag"]: (c["active"], c["activity_status"]) for c in consumers}

        api.await_item(f"consumers/{vhost}", lambda consumers: states(consumers) == wanted)

    channel.queue_declare("q", durable=True, arguments={"x-single-active-consumer": True})
    channel.queue_declare("other", durable=True)
    for tag, queue in ("a", "q"), ("b", "q"), ("c", "other"):
        channel.basic_consume(queue, print, consumer_tag=tag)
    await_states(a=(True, "single_active"), b=(False, "waiting"), c=(True, "up"))
    channel.basic_cancel("a")
    await_states(b=(True, "single_active"), c=(True, "up"))


def test_an_imported_vhost_gives_its_default_type_to_new_durable_queues(api, broker):
    metadata = {"description": "orders", "tags": ["eu"], "default_queue_type": "quorum"}
    export = {"vhosts": [{"name": (vhost := new_name()), "metadata": metadata}]}
    assert api.status("POST", "definitions", export) in (200, 204)
    part(api.get(f"vhosts/{vhost}"), metadata)
    api.status("PUT", f"permissions/{vhost}/guest", ALL)
    with connect(broker[0], virtual_host=vhost) as connection:
        channel = connection.channel()
        for _ in range(2):
            channel.queue_declare("new", durable=True)
        channel.queue_declare("chosen", durable=True, arguments={"x-queue-type": "classic"})
        channel.queue_declare("own", exclusive=True)
        types = {one["name"]: one["type"] for one in api.get(f"queues/{vhost}")}
    assert types == {"new": "quorum", "chosen": "classic", "own": "classic"}


def test_messages_are_published_and_fetched(api, vhost):
    dead = {"x-dead-letter-exchange": "", "x-dead-letter-routing-key": "dead"}
    api.create(f"queues/{vhost}/q", arguments=dead)
    api.create(f"queues/{vhost}/dead")
    properties = {"headers": {"n": 1}, "delivery_mode": 2, "correlation_id": "c", "timestamp": 5}
    assert publish(api, vhost, "amq.default", "q", "one", **properties).body == {"routed": True}
    assert publish(api, vhost, "", "q", "/w==", "base64").body == {"routed": True}
    assert publish(api, vhost, "amq.direct", "q", "lost").body == {"routed": False}
    assert publish(api, vhost, "none", "q", "lost").status == 404
    assert api.status("POST", f"exchanges/{vhost}/amq.default/publish", {}) == 400

    def get(queue="q", **options):
        return api.ask("POST", f"queues/{vhost}/{queue}/get", PEEK | options).body

    first, second = get()
    part(first, {"payload": "one", "properties": properties})
    part(first, {"redelivered": False, "message_count": 1})
    part(second, {"payload": "/w==", "payload_encoding": "base64", "payload_bytes": 1})
    (cut,) = get(count="1", truncate=2, ackmode="reject_requeue_false")
    part(cut, {"payload": "on", "payload_bytes": 3, "exchange": "", "routing_key": "q"})
    api.await_item(f"queues/{vhost}/dead", lambda one: one.get("messages") == 1)
    (death,) = get("dead")[0]["properties"]["headers"]["x-death"]
    part(death, {"queue": "q", "reason": "rejected"})
    assert len(get(ackmode="ack_requeue_false")) == 1 and get() == []
    assert api.status("POST", f"queues/{vhost}/none/get", PEEK) == 404


def test_a_published_message_is_routed_by_cc_and_bcc(api, vhost):
    for queue in "open", "blind":
        api.create(f"queues/{vhost}/{queue}")
    headers = {"CC": ["open"], "BCC": ["blind"]}
    assert publish(api, vhost, "", "none", "copy", headers=headers).body == {"routed": True}
    for queue in "open", "blind":
        (copy,) = api.ask("POST", f"queues/{vhost}/{queue}/get", PEEK).body
        assert copy["properties"]["headers"] == {"CC": ["open"]}


def test_exchanges_and_bindings_as_terraform_manages_them(api, vhost):
    api.create(exchange := f"exchanges/{vhost}/e", type="topic", durable=True, internal=True)
    part(api.get(exchange), {"type": "topic", "durable": True, "internal": True, "arguments": {}})
    assert api.status("PUT", exchange, {"type": "fanout"}) == 400
    assert {"", "amq.direct", "amq.topic", "e"} <= set(api.names(f"exchanges/{vhost}"))
    part(api.get(f"exchanges/{vhost}/amq.default"), {"name": "", "type": "direct"})
    api.create(f"queues/{vhost}/q")
    between, keys = f"bindings/{vhost}/e/e/q/q", []
    for key, arguments in (("a.*/#~ é+", {}), ("", {}), ("k", {"n": 1}), ("k", {"n": 2})):
        answer = api.ask("POST", between, {"routing_key": key, "arguments": arguments})
        keys.append(urllib.parse.unquote(answer.headers["Location"].split("/")[-1]))
        wanted = {"routing_key": key, "arguments": arguments, "properties_key": keys[-1]}
        part(api.get(f"{between}/{quoted(keys[-1])}"), {"destination": "q", **wanted})
    assert keys[:2] == ["a.%2A%2F%23%7E+%C3%A9%2B", "~"]
    assert sorted(one["properties_key"] for one in api.get(between)) == sorted(keys)
    assert api.status("POST", f"bindings/{vhost}/e/amq.topic/e/e", {"routing_key": "#"}) == 201
    assert [one["source"] for one in api.get(f"{exchange}/bindings/destination")] == ["amq.topic"]
    paths = (f"{exchange}/bindings/source", f"queues/{vhost}/q/bindings", f"bindings/{vhost}")
    assert [len(api.get(path)) for path in paths] == [4, 5, 6]
    assert api.status("DELETE", exchange + "?if-unused=true") == 400
    for key in keys:
        assert [api.status("DELETE", f"{between}/{quoted(key)}") for _ in "12"] == [204, 404]
    assert api.status("POST", f"bindings/{vhost}/e/e/q/none", {}) == 404
    assert [api.status("DELETE", exchange) for _ in "12"] == [204, 404]
    assert api.status("DELETE", f"exchanges/{vhost}/amq.topic") == 401


@pytest.mark.parametrize(
    "kind, member", [("policies", "policy"), ("operator-policies", "operator_policy")]
)
def test_a_policy_is_read_back_and_shown_at_its_queue(api, vhost, kind, member):
    api.create(f"queues/{vhost}/q")
    policy = {"pattern": "^q", "definition": {"max-length": 5}, "priority": 3, "apply-to": "queues"}
    api.create(path := f"{kind}/{vhost}/p", **policy)
    assert api.get(path) == {"vhost": vhost, "name": "p", **policy}
    assert api.get(f"{kind}/{vhost}") == [api.get(path)]
    queue = api.await_item(f"queues/{vhost}/q", lambda one: one.get(member) == "p")
    assert queue["effective_policy_definition"] == {"max-length": 5}
    assert api.status("PUT", path, policy) == 204
    assert api.status("PUT", path, policy | {"definition": {"max-length": "many"}}) == 400
    assert [api.status(method, path) for method in ("DELETE", "DELETE", "GET")] == [204, 404, 404]


def test_a_user_logs_in_with_its_hash_and_has_its_permissions(api, vhost, broker):
    hashed = base64.b64encode(b"salt" + hashlib.sha256(b"saltsecret").digest()).decode()
    api.create(user := f"users/{(name := new_name())}", password_hash=hashed, tags=["monitoring"])
    part(api.get(user), {"name": name, "password_hash": hashed, "tags": ["monitoring"]})
    assert name in api.names("users/without-permissions")
    granted = {"configure": "^a{1,2}", "write": "", "read": ".*"}
    api.create(permission := f"permissions/{vhost}/{name}", **granted)
    assert api.get(f"{user}/permissions") == [api.get(permission)]
    assert api.get(permission) == {"user": name, "vhost": vhost, **granted}
    topic = {"exchange": "amq.topic", "write": "^a", "read": "^b"}
    api.create(of_topics := f"topic-{permission}", **topic)
    assert api.get(of_topics) == [{"user": name, "vhost": vhost, **topic}]
    with connect(broker[0], name, "secret", virtual_host=vhost) as connection:
        connection.channel().queue_declare("a")
    assert api.status("PUT", f"permissions/{vhost}/no-such-user", ALL) == 400
    assert api.status("PUT", user, {"password": "other"}) == 400
    for path in (of_topics, permission, user):
        assert [api.status(method, path) for method in ("DELETE", "GET")] == [204, 404]
    assert Api(api.address, name, "secret").status("GET", "whoami") == 401


def test_a_request_without_a_login_is_refused(api):
    api.login = ""
    assert [api.status("GET", path) for path in ("overview", "users")] == [401, 401]


def test_an_imported_administrator_manages_vhosts_until_it_loses_its_tag(api):
    user = {"name": new_name(), "password": "secret"}
    for tag, status in (("administrator", 201), ("management", 401)):
        assert api.status("POST", "definitions", {"users": [user | {"tags": [tag]}]}) == 204
        imported = Api(api.address, user["name"], "secret")
        assert imported.status("PUT", f"vhosts/{new_name()}", {}) == status


def test_tags_and_permissions_decide_what_a_user_sees_and_does(api, vhost, channel):
    api.create(f"queues/{vhost}/q")
    theirs = api.await_item(f"vhosts/{vhost}/connections", len)[0]["name"]
    _, untagged = new_user(api, "", vhost)
    _, manager = new_user(api, "management", vhost, configure="^own", read="^own")
    _, monitor = new_user(api, "monitoring")
    _, maker = new_user(api, "policymaker", vhost)
    policy = {"pattern": "none", "definition": {"max-length": 1}}
    for method, path, body, statuses in (
        ("GET", "whoami", None, [401, 200, 200, 200]),
        ("GET", f"queues/{vhost}/q", None, [401, 200, 401, 200]),
        ("GET", "queues/%2F", None, [401, 401, 401, 401]),
        ("GET", "nodes", None, [401, 401, 200, 401]),
        ("GET", "users", None, [401, 401, 401, 401]),
        ("GET", "definitions", None, [401, 401, 401, 401]),
        ("PUT", "vhosts/mine", {}, [401, 401, 401, 401]),
        ("PUT", f"queues/{vhost}/own", {}, [401, 201, 401, 204]),
        ("POST", f"queues/{vhost}/q/get", PEEK, [401, 401, 401, 200]),
        ("DELETE", f"queues/{vhost}/q/contents", None, [401, 401, 401, 204]),
        ("PUT", f"policies/{vhost}/p", policy, [401, 401, 401, 201]),
        ("PUT", f"operator-policies/{vhost}/p", policy, [401, 401, 401, 401]),
    ):
        users = (untagged, manager, monitor, maker)
        assert [user.status(method, path, body) for user in users] == statuses, path
    assert (manager.names("vhosts"), manager.names("queues")) == ([vhost], ["own", "q"])
    assert vhost in monitor.names("vhosts") and monitor.names("queues") == []
    assert manager.names("connections") == [] and theirs in monitor.names("connections")
    for user in (manager, monitor):
        assert user.status("DELETE", f"connections/{quoted(theirs)}") in (401, 404)
    channel.queue_declare("q", passive=True)


def test_an_operator_finds_the_holder_of_a_message_and_closes_it(api, vhost, channel):
    channel.queue_declare("q", durable=True)
    put(channel, "q", "stuck")
    tag = next(channel.consume("q"))[0].consumer_tag
    (consumer,) = api.await_item(
        f"consumers/{vhost}", lambda listed: listed and listed[0]["channel_details"]
    )
    part(consumer, {"consumer_tag": tag, "queue": {"name": "q", "vhost": vhost}, "active": True})
    details = consumer["channel_details"]
    held = api.await_item(
        f"channels/{quoted(details['name'])}", lambda one: one.get("messages_unacknowledged")
    )
    part(held, {"number": 1, "confirm": True, "consumer_count": 1, "messages_unacknowledged": 1})
    path = f"connections/{quoted(details['connection_name'])}"
    shown = api.await_item(path, lambda one: one.get("channels"))
    part(shown, {"user": "guest", "vhost": vhost, "state": "running", "user_provided_name": vhost})
    assert shown["name"] == "{peer_host}:{peer_port} -> {host}:{port}".format(**shown)
    assert api.names(f"{path}/channels") == [details["name"]]
    assert api.status("DELETE", path, X_Reason="it hangs") == 204
    with pytest.raises(ConnectionClosedByBroker, match="320.*CONNECTION_FORCED - it hangs"):
        while True:
            channel.connection.process_data_events(1)
    api.await_item(f"queues/{vhost}/q", lambda one: one.get("messages_ready") == 1)


def test_the_definitions_of_a_vhost_make_a_copy_of_it(api, vhost, channel):
    arguments = {"x-queue-type": "classic", "x-max-length": 5}
    api.create(f"queues/{vhost}/q", durable=True, arguments=arguments)
    api.create(f"exchanges/{vhost}/e", type="headers", durable=True)
    channel.queue_bind("q", "e", arguments={"n": 1})
    channel.queue_bind(channel.queue_declare("", exclusive=True).method.queue, "e")
    api.create(f"policies/{vhost}/p", pattern="q", definition={"message-ttl": 9})
    exported = api.get(f"definitions/{vhost}")
    kinds = ("queues", "exchanges", "bindings", "policies")
    assert [len(exported[kind]) for kind in kinds] == [1, 1, 1, 1]
    api.create(f"vhosts/{(copy := new_name())}")
    assert api.status("POST", f"definitions/{copy}", exported) == 204
    part(api.get(f"definitions/{copy}"), {kind: exported[kind] for kind in kinds})
    whole = api.get("definitions")
    assert {"vhost": copy, **exported["queues"][0]} in whole["queues"]
    assert "guest" in [user["name"] for user in whole["users"]]
    assert api.status("POST", "definitions", "{") == 400
