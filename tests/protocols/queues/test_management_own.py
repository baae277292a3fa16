"""The management API and the commands for connections, where Asterias has no peer: several nodes
and shards, long lists, and the defences of the HTTP port."""
import pytest
from _amqp import await_depth, confirming, connect, new_name, new_queue, put
from _cli import CHECK_FAILED, asterias, told
from _cluster import Cluster
from _locks import surely
from _management import Api, quoted
from _resp import encode
from _tap import PATIENCE, poll
from _users import add_user, close, password_of
from pika.exceptions import ConnectionClosedByBroker

pytestmark = pytest.mark.together


def running_in(nodes):
    return sum(one["running"] for one in nodes)


@pytest.fixture(scope="module")
def nodes():
    with Cluster(nodes=3, shards=2, amqp=True, management=True) as cluster:
        for node in cluster.nodes:
            assert surely(node, "VHOST.CREATE", "shop") in (0, 1)
            Api(node.management).await_item("nodes", lambda listed: running_in(listed) == 3)
        yield cluster.nodes
        cluster.expect_alive()


def test_any_node_shows_and_closes_the_holder_of_a_message(nodes):
    connection = connect(nodes[1].amqp, client_properties={"connection_name": "resizer"})
    channel = confirming(connection)
    queue = new_queue(channel)
    first = nodes[0].call("QUEUE.PUT", queue, "one")
    second = nodes[0].call("QUEUE.PUT", queue, "two")
    channel.basic_get(queue)
    tag = next(channel.consume(queue))[0].consumer_tag
    holders = told(nodes[2], "queue", "holders", queue)["holders"]
    seen = [(one["client"], one["consumer"], one["unacked"], one["oldest_id"]) for one in holders]
    assert seen == [("resizer", "", 1, first), ("resizer", tag, 1, second)]
    (holder,) = told(nodes[0], "queue", "holders", queue, "--message", second)["holders"]
    assert holder["consumer"] == tag
    assert holder["connection"] in asterias(nodes[0], "queue", "connections")
    assert told(nodes[0], "queue", "connections", "--vhost", "shop") == {"connections": []}
    asterias(nodes[2], "queue", "disconnect", holder["connection"], "--reason", "it hangs")
    with pytest.raises(ConnectionClosedByBroker, match="320.*it hangs"):
        while True:
            connection.process_data_events(1)
    asterias(nodes[2], "queue", "disconnect", holder["connection"], code=CHECK_FAILED)
    with connect(nodes[0].amqp) as other:
        await_depth(other.channel(), queue, 2)


def test_a_report_that_needs_several_pages_is_whole(nodes):
    """The arguments of these consumers fill more than one page of a node's answer."""
    with connect(nodes[0].amqp, virtual_host="shop") as connection:
        channels = [connection.channel() for _ in range(2)]
        queue = new_queue(channels[0])
        arguments = {"note": 15_000 * "x"}
        tags = [one.basic_consume(queue, print, arguments=arguments) for one in 20 * channels]
        api = Api(nodes[1].management)
        listed = api.get("consumers/shop?columns=consumer_tag")
        assert sorted(one["consumer_tag"] for one in listed) == sorted(tags)
        assert len(api.get(f"queues/shop/{queue}")["consumer_details"]) == 40


def test_a_list_of_many_queues_has_each_once(nodes):
    names = [f"many-{number:03}" for number in range(300)]
    with nodes[0].resp_client(PATIENCE) as client:
        assert client.call("VHOST.CREATE", "many") == 1
        client.send(b"".join(encode("QUEUE.CREATE", f"@many/{name}") for name in names))
        assert [client.reply() for _ in names] == [1] * len(names)
    api = Api(nodes[2].management)
    assert api.names("queues/many") == names
    costly = quoted(20 * "(.?){1000}")
    assert api.status("GET", f"queues/many?page=1&use_regex=true&name={costly}") == 400
    assert api.status("DELETE", "vhosts/many") == 204


def test_the_rate_of_a_queue_follows_its_counter(nodes):
    with connect(nodes[0].amqp) as connection:
        queue, api = new_queue(channel := confirming(connection)), Api(nodes[1].management)
        put(channel, queue, "before the first reading")
        assert api.get(f"queues/%2F/{queue}")["message_stats"]["publish_details"] == {"rate": 0}

        def has_rate():
            put(channel, queue, "later")
            return api.get(f"queues/%2F/{queue}")["message_stats"]["publish_details"]["rate"] > 0

        poll(has_rate, PATIENCE, "a rate above 0")


def test_an_import_names_what_it_leaves_out(nodes):
    api, name = Api(nodes[0].management), new_name()
    queues = [{"name": name}, {"name": "log", "arguments": {"x-queue-type": "stream"}}]
    answer = api.ask("POST", "definitions/shop", {"queues": queues})
    assert answer.status == 400 and "'log'" in answer.body["reason"]
    assert name in api.names("queues/shop")
    assert api.status("PUT", "vhost-limits/shop/max-queues", {"value": 5}) == 400
    assert api.status("PUT", "parameters/shovel/shop/s", {"value": {}}) == 400


def test_a_large_import_keeps_the_order_of_its_kinds(nodes):
    """The padding makes the file large enough to be translated in pieces."""
    api, padding = Api(nodes[0].management), {"note": 10_000 * "x"}
    queues = [{"vhost": "large", "name": f"q{number}", **padding} for number in range(60)]
    ends = {"vhost": "large", "source": "amq.topic", "destination_type": "queue"}
    bindings = [{**ends, "destination": one["name"], "routing_key": "#"} for one in queues]
    assert api.status("POST", "definitions", {"bindings": bindings, "queues": queues}) == 204
    assert len(api.get("exchanges/large/amq.topic/bindings/source")) == 60


def test_web_pages_and_foreign_names_are_refused(nodes):
    api = Api(nodes[0].management)
    assert api.status("PUT", "vhosts/page", {}, Origin="http://page.example") == 403
    assert api.status("GET", "overview", Host="rebound.example") == 403
    assert "page" not in api.names("vhosts")


def test_a_node_that_is_down_is_shown_so_and_left_out(nodes):
    api = Api(nodes[0].management)
    nodes[2].kill()
    try:
        api.await_item("nodes", lambda listed: running_in(listed) == 2)
        api.await_item("connections", lambda listed: listed == [])
        assert api.status("GET", "health/checks/node-is-quorum-critical") == 503
    finally:
        nodes[2].start()
    api.await_item("nodes", lambda listed: running_in(listed) == 3)


@pytest.mark.cluster(nodes=1, management=True)
def test_the_rules_of_a_user_stand_for_tags(cluster):
    close(cluster)
    (node,) = cluster.nodes
    add_user(node, "shop", "--role", "writer", "--keys", "@shop/*")
    root, shop = (Api(node.management, name, password_of(name)) for name in ("root", "shop"))
    poll(lambda: root.status("PUT", "vhosts/shop") < 300, PATIENCE, "the keyspace of the queues")
    root.create("queues/%2F/hidden")
    shop.create("queues/shop/orders")
    assert shop.get("whoami")["tags"] == ["management"]
    assert (shop.names("queues"), root.names("queues")) == (["orders"], ["hidden", "orders"])
    for path in ("queues/%2F/hidden", "users", "nodes"):
        assert shop.status("GET", path) == 401
    assert root.status("POST", "definitions", root.get("definitions")) == 204
    assert shop.names("queues") == ["orders"]  # its password is not in the export, and stays
    assert Api(node.management, "root", "wrong").status("GET", "whoami") == 401


def test_permissions_that_a_role_overrides_are_refused(start_cluster):
    cluster = start_cluster(nodes=1, amqp=True, management=True)
    close(cluster)
    add_user(node := cluster.nodes[0], "ann", "--role", "writer")
    api = Api(node.management, "root", password_of("root"))
    everything = dict.fromkeys(("configure", "write", "read"), ".*")
    assert api.status("PUT", "permissions/%2F/ann", everything | {"read": "^own"}) == 400
    assert api.status("PUT", "permissions/%2F/ann", everything) == 201


def test_the_definitions_give_a_disabled_user_no_connection(start_cluster):
    cluster = start_cluster(nodes=1, amqp=True, management=True)
    close(cluster)
    add_user(node := cluster.nodes[0], "ann", "--rules", "tag=management off")
    users = Api(node.management, "root", password_of("root")).get("definitions")["users"]
    assert {one["name"]: one["limits"] for one in users}["ann"] == {"max-connections": 0}
