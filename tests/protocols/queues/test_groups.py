"""Queues that lie in several groups. A cluster of any size uses two groups once the keyspace
@queues.2 exists."""
import binascii

import pytest
from _amqp import (
    Inbox,
    await_depth,
    confirming,
    connect,
    drain,
    new_exchange,
    new_name,
    put,
    refusal,
    serving_queues,
)
from _cli import asterias
from _locks import code_of, fields, surely
from _resp import encode, send
from _tap import PATIENCE, poll
from protocols.queues import test_amqp, test_amqp_own

# These cases of other files run here again. Their queues get random names, and so random groups.
BORROWED = {
    test_amqp: """
        direct_and_fanout_exchanges_give_each_bound_queue_one_copy
        a_headers_exchange_matches_all_or_any
        cc_and_bcc_route_further_copies_and_bcc_is_removed
        a_mandatory_message_without_a_queue_returns_before_its_confirm
        a_wrong_method_closes_only_its_channel
        purge_and_delete_count_the_waiting_messages
        an_unused_queue_expires
        a_prefetch_limits_each_consumer
        a_consumer_is_told_that_its_queue_is_deleted
        unacknowledged_messages_return_to_their_place
        a_reply_reaches_its_caller_without_a_queue
        a_transaction_publishes_and_acknowledges_only_at_its_commit
        a_full_queue_takes_no_message_from_the_other_queues
        a_dead_letter_tells_its_history""",
    test_amqp_own: """
        both_ports_reach_the_same_queue_of_a_virtual_host
        a_dead_letter_of_at_least_once_waits_for_its_route
        a_transaction_that_fails_at_its_commit_leaves_nothing""",
}
for cases, names in BORROWED.items():
    globals().update({f"test_{name}": getattr(cases, f"test_{name}") for name in names.split()})


def name_in(group):
    """A new name for a queue of @queues.1 or @queues.2."""
    names = iter(new_name, None)
    return next(name for name in names if 1 + binascii.crc_hqx(name.encode(), 0) % 2 == group)


def info(node, queue):
    return fields(surely(node, "QUEUE.INFO", queue))


def spread(cluster):
    cluster.keyspace("create", "@queues.2")
    for node in cluster.nodes:

        def is_spread(node=node):
            surely(node, "QUEUE.CREATE", name := name_in(1))
            return info(node, name).get("keyspace") == b"@queues.1"

        poll(is_spread, PATIENCE, "the node to know the groups")


def bodies(node, queue):
    return [fields(one)["body"] for one in surely(node, "QUEUE.PEEK", queue, "COUNT", 1000)]


def transaction(node, *commands):
    return code_of(send(node.resp, [["MULTI"], *commands, ["EXEC"]])[-1])


@pytest.fixture(scope="module")
def nodes():
    with serving_queues(3) as cluster:
        surely(cluster.nodes[0], "QUEUE.PUT", "old", "first")
        spread(cluster)
        yield cluster.nodes


@pytest.fixture(scope="module")
def node(nodes):
    return nodes[0]


@pytest.fixture
def other(nodes):
    with connect(nodes[1].amqp) as connection:
        yield confirming(connection)


@pytest.fixture
def pair(channel):
    """A queue in each group."""
    queues = name_in(1), name_in(2)
    for queue in queues:
        channel.queue_declare(queue, durable=True)
    return queues


def test_an_old_queue_stays_where_it_is_and_shares_a_message_with_new_ones(node, channel, pair):
    exchange = new_exchange(channel, "fanout")
    for queue in "old", *pair:
        channel.queue_bind(queue, exchange)
    assert [info(node, queue).get("keyspace") for queue in ("old", *pair)] == [
        None,
        b"@queues.1",
        b"@queues.2",
    ]
    assert surely(node, "EXCHANGE.PUBLISH", exchange, "", "m") == 3
    assert [drain(channel, queue) for queue in ("old", *pair)] == [["first", "m"], ["m"], ["m"]]


def test_a_binding_holds_for_the_next_message_on_another_node(channel, other, pair):
    exchange = new_exchange(channel, "direct")
    for number, queue in enumerate(pair):
        channel.queue_bind(queue, exchange, "key")
        other.basic_publish(exchange, "key", str(number))
    channel.queue_unbind(pair[0], exchange, "key")
    other.basic_publish(exchange, "key", "2")
    assert [drain(channel, queue) for queue in pair] == [["0", "1"], ["1", "2"]]


def test_messages_keep_their_order_when_their_queue_was_created_again(nodes, channel, pair):
    exchange, (queue, neighbour) = new_exchange(channel, "fanout"), pair
    wanted = [str(number) for number in range(200)]
    with connect(nodes[1].amqp) as connection:
        publisher = connection.channel()
        put(publisher, queue, "deleted")
        await_depth(publisher, queue, 1)
        channel.queue_delete(queue)
        channel.queue_declare(queue, durable=True)
        for name in pair:
            channel.queue_bind(name, exchange)
        for number, body in enumerate(wanted):
            publisher.basic_publish(exchange if number % 50 == 49 else "", queue, body)
    assert [body.decode() for body in bodies(nodes[0], queue)] == wanted
    assert drain(channel, neighbour) == wanted[49::50]


def test_a_pipeline_keeps_its_order_around_the_deletion_of_its_queue(nodes):
    queue = name_in(2) + "\n"
    surely(nodes[1], "QUEUE.PUT", queue, "deleted")
    surely(nodes[0], "QUEUE.DELETE", queue)
    puts = [["QUEUE.PUT", queue, number] for number in range(20)]
    replies = send(nodes[1].resp, [*puts, ["QUEUE.DELETE", queue], *puts])
    assert replies[20] == 20
    assert bodies(nodes[2], queue) == [b"%d" % number for number in range(20)]


def test_a_prefetch_of_the_channel_holds_over_groups(channel, other, pair):
    for queue in pair:
        put(channel, queue, *"ab")
    other.basic_qos(prefetch_count=1, global_qos=True)
    inboxes = [Inbox(other, queue) for queue in pair]

    def received():
        other.basic_qos(prefetch_count=1, global_qos=True)  # its reply follows all deliveries
        other.connection.process_data_events()
        return sum(len(inbox.bodies) for inbox in inboxes)

    for tag in range(1, 5):
        assert poll(lambda tag=tag: received() >= tag, PATIENCE, "a delivery")
        assert received() == tag
        other.basic_ack(tag)


def test_transactions_over_groups_are_all_or_nothing(node, channel, pair):
    roomy, narrow = pair
    surely(node, "QUEUE.CREATE", narrow, "MAXLEN", 1, "OVERFLOW", "reject-publish")
    exchange = new_exchange(channel, "fanout")
    for queue in pair:
        channel.queue_bind(queue, exchange)
    count, publish = ["INCR", roomy], ["EXCHANGE.PUBLISH", exchange, "", "fits"]
    assert transaction(node, publish, count) == [2, 1]
    assert transaction(node, count, publish) == code_of(surely(node, *publish)) == "FULL"
    assert transaction(node, count, ["QUEUE.DELETE", roomy], ["QUEUE.PUT", roomy, "m"]) == "ERR"

    def commit(worker):
        worker.tx_select()
        worker.basic_publish(exchange, "", "too many")
        worker.tx_commit()

    assert refusal(channel.connection, commit)[0] == 406
    assert surely(node, "GET", roomy) == b"1"
    assert bodies(node, roomy) == bodies(node, narrow) == [b"fits"]


def test_a_message_follows_a_binding_of_its_own_transaction(node, channel, pair):
    exchange = new_exchange(channel, "fanout")
    binds = [["EXCHANGE.BIND", exchange, queue, ""] for queue in pair]
    assert transaction(node, *binds, ["EXCHANGE.PUBLISH", exchange, "", "m"]) == [1, 1, 2]
    assert [bodies(node, queue) for queue in pair] == [[b"m"], [b"m"]]


def test_dead_letters_go_to_another_group_and_back(node, pair):
    source, dead = pair
    surely(node, "QUEUE.CREATE", source, "DEADLETTER", dead)
    surely(node, "QUEUE.PUT", source, "m")
    (taken,) = surely(node, "QUEUE.TAKE", source)
    surely(node, "QUEUE.NACK", source, fields(taken)["receipt"], "DEAD")
    assert bodies(node, dead) == [b"m"]
    assert surely(node, "QUEUE.RETRY", dead) == 1
    assert (bodies(node, source), bodies(node, dead)) == ([b"m"], [])


def test_policies_and_delayed_messages_reach_the_groups(node, channel, pair):
    delayed = new_exchange(channel, "x-delayed-message", arguments={"x-delayed-type": "fanout"})
    for queue in pair:
        channel.queue_bind(queue, delayed)
        assert surely(node, "POLICY.SET", queue, f"^{queue}$", '{"max-length": 1}') == 1
        put(channel, queue, "dropped", "kept")
        assert drain(channel, queue) == ["kept"]
    surely(node, "EXCHANGE.PUBLISH", delayed, "", "m", "HEADERS", '{"x-delay": 1}')
    for queue in pair:
        await_depth(channel, queue, 1)


def test_a_client_waits_for_a_queue_that_does_not_exist_yet(nodes):
    queue = name_in(2)
    with nodes[1].resp_client(PATIENCE) as client:
        client.send(encode("QUEUE.TAKE", queue, "WAIT", 0))
        clients = ("INFO", "clients")
        poll(lambda: b"blocked_clients:1" in surely(nodes[1], *clients), PATIENCE, "it to wait")
        surely(nodes[0], "QUEUE.CREATE", queue)
        surely(nodes[0], "QUEUE.PUT", queue, "m", "DELAY", 50)
        assert fields(client.reply()[0])["body"] == b"m"


def test_the_pages_of_the_list_have_the_figures_of_all_groups(node):
    prefix = new_name()
    queues = [f"{prefix}-{letter}" for letter in "abcde"]
    for count, queue in enumerate(queues, 1):
        send(node.resp, count * [["QUEUE.PUT", queue, "m"]])
    rows, after = [], ""
    while page := surely(node, "QUEUE.LIST", "PREFIX", prefix, "AFTER", after, "COUNT", 2):
        rows += map(fields, page)
        after = rows[-1]["name"]
    assert [(row["ready"], row["name"].decode()) for row in rows] == list(enumerate(queues, 1))


def test_a_backup_of_several_groups_is_restored_on_one_node(node, pair, start_cluster, tmp_path):
    source, dead = pair
    surely(node, "QUEUE.CREATE", source, "DEADLETTER", dead)
    surely(node, "QUEUE.PUT", source, "m")
    asterias(node, "backup", tmp_path / "backups")
    alone = start_cluster(nodes=1).nodes[0]
    asterias(alone, "restore", tmp_path / "backups")
    (taken,) = surely(alone, "QUEUE.TAKE", source)
    surely(alone, "QUEUE.NACK", source, fields(taken)["receipt"], "DEAD")
    assert bodies(alone, dead) == [b"m"]


def test_an_import_stores_its_batch_once_at_the_home_of_the_queue(nodes, pair):
    for name in pair:
        for one in nodes:
            words = "QUEUE.IMPORT", name, 1, "MESSAGE", b"\0\0\2\0\0", "body"
            assert fields(surely(one, "ASTERIAS.REQUEST", name, 1, *words))["stored"] == 1
        assert bodies(nodes[0], name) == [b"body"]
