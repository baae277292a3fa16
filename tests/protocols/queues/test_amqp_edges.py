"""The AMQP port at the bounds of one command, beside the Redis port, and with narrow rights."""
import contextlib
import itertools

import pytest
from _amqp import (
    Inbox,
    Wire,
    await_depth,
    bound_queue,
    confirming,
    connect,
    depth,
    drain,
    frame,
    header_frame,
    message_frames,
    method_frame,
    new_exchange,
    new_name,
    new_queue,
    next_message,
    opening,
    put,
    refusal,
    serving_queues,
)
from _locks import code_of, fields, surely
from _resp import Error
from _tap import PATIENCE, poll
from _users import close, logged_in
from pika import spec

REPLIES = "amq.rabbitmq.reply-to"


def fanout(channel, queues):
    exchange = new_exchange(channel, "fanout")
    return exchange, [bound_queue(channel, exchange) for _ in range(queues)]


def test_a_transaction_with_too_many_copies_is_refused_by_name(channel):
    exchange, queues = fanout(channel, 100)

    def commit(other):
        other.tx_select()
        for _ in range(700):
            other.basic_publish(exchange, "", "m")
        other.tx_commit()

    assert "amqp-transaction-records-max" in refusal(channel.connection, commit)[1]
    assert depth(channel, queues[0]) == 0


def test_one_nack_may_make_more_dead_letters_than_one_command_holds(channel):
    exchange, queues = fanout(channel, 550)
    queue = new_queue(channel, {"x-dead-letter-exchange": exchange})
    put(channel.connection.channel(), queue, *500 * ["m"])
    inbox = Inbox(channel, queue)
    inbox.wait_for(500)
    channel.basic_nack(inbox.methods[-1].delivery_tag, multiple=True, requeue=False)
    assert depth(channel, queues[-1]) == 500


def test_replies_keep_their_place_among_deliveries(node, channel):
    queue, other = new_queue(channel), new_queue(channel)
    put(channel, other, "m")
    pipeline = [spec.Basic.Get(queue=other), spec.Basic.Get(queue=other), spec.Basic.Qos()]
    with Wire(node.amqp, opening()) as wire:
        wire.await_method(spec.Channel.OpenOk)
        consume = method_frame(spec.Basic.Consume(queue=queue))
        wire.send(255 * message_frames(queue, b"m") + consume)
        assert isinstance(next(wire.methods()), spec.Basic.ConsumeOk)
    with Wire(node.amqp, opening()) as wire:
        wire.await_method(spec.Channel.OpenOk)
        wire.send(b"".join(map(method_frame, pipeline)))
        answers = [one.NAME for one in itertools.islice(wire.methods(), 3)]
    assert answers == ["Basic.GetOk", "Basic.GetEmpty", "Basic.QosOk"]


def test_the_next_active_consumer_goes_on_in_order_after_a_cancel(node, channel):
    queue = new_queue(channel, {"x-single-active-consumer": True})
    put(channel.connection.channel(), queue, *(f"{n:5000}" for n in range(1500)))
    await_depth(channel, queue, 1500)
    consume = spec.Basic.Consume(queue=queue, consumer_tag="first", no_ack=True)
    with Wire(node.amqp, opening() + method_frame(spec.Channel.Flow(False))) as wire:
        wire.send(method_frame(consume))
        wire.await_method(spec.Basic.ConsumeOk)
        second = Inbox(channel, queue, auto_ack=True)
        wire.send(method_frame(spec.Channel.Flow(True)))
        wire.await_method(spec.Basic.Deliver)
        wire.send(method_frame(spec.Basic.Cancel("first")))
        more = itertools.takewhile(lambda one: one.NAME != "Basic.CancelOk", wire.methods())
        seen = 1 + sum(one.NAME == "Basic.Deliver" for one in more)
    assert [int(body) for body in second.wait_for(1500 - seen)] == list(range(seen, 1500))


def test_a_dead_letter_is_routed_by_its_cc_keys(channel):
    exchange = new_exchange(channel, "direct")
    copies = bound_queue(channel, exchange, "copy")
    queue = new_queue(channel, {"x-dead-letter-exchange": exchange})
    put(channel, queue, "m", headers={"CC": ["copy"]})
    channel.basic_reject(next_message(channel, queue)[0].delivery_tag, requeue=False)
    assert drain(channel, copies) == ["m"]


def test_commands_of_the_redis_port_lose_nothing_of_a_declared_queue(node, channel):
    queue = new_queue(channel)
    surely(node, "QUEUE.CREATE", queue, "MAXLEN", 1, "OVERFLOW", "reject-publish")
    surely(node, "QUEUE.PUT", queue, "kept")
    assert code_of(surely(node, "QUEUE.PUT", queue, "refused")) == "FULL"
    (message,) = surely(node, "QUEUE.TAKE", queue)
    surely(node, "QUEUE.NACK", queue, fields(message)["receipt"], "DEAD")
    assert drain(channel, f"{queue}:dead") == ["kept"]
    exclusive = new_queue(channel, exclusive=True)
    assert code_of(surely(node, "QUEUE.CREATE", exclusive, "MAXLEN", 1)) == "LOCKED"


def test_a_declaration_completes_the_settings_of_a_created_queue(node, channel):
    queue = new_name()
    surely(node, "QUEUE.CREATE", queue, "MAXLEN", 5)
    channel.queue_declare(queue, arguments={"x-max-length": 9, "x-message-ttl": 7000})
    shown = fields(surely(node, "QUEUE.INFO", queue))
    assert (shown["max_length"], shown["max_age_ms"]) == (5, 7000)
    assert shown["overflow"] == b"reject-publish"


@pytest.mark.parametrize("asked", [{"auto_delete": True}, {"arguments": {"x-expires": 9000}}])
def test_no_declaration_gives_an_end_to_a_queue_that_is_meant_to_stay(node, asked):
    created, filled, emptied = new_name(), new_name(), new_name()
    surely(node, "QUEUE.CREATE", created)
    for queue in filled, emptied:
        surely(node, "QUEUE.PUT", queue, "job")
    surely(node, "QUEUE.PURGE", emptied)
    with connect(node.amqp) as connection:
        for queue in created, filled:
            assert refusal(connection, lambda c, q=queue: c.queue_declare(q, **asked))[0] == 406
        connection.channel().queue_declare(emptied, **asked)


def test_a_first_declaration_neither_drops_messages_nor_makes_a_queue_transient(node):
    surely(node, "QUEUE.CREATE", queue := new_name())
    for job in range(3):
        surely(node, "QUEUE.PUT", queue, job)
    with connect(node.amqp) as connection:
        shorter = {"durable": True, "arguments": {"x-max-length": 2}}
        assert refusal(connection, lambda c: c.queue_declare(queue, **shorter))[0] == 406
        for is_durable in False, True:
            connection.channel().queue_declare(queue, durable=is_durable)
    shown = fields(surely(node, "QUEUE.INFO", queue))
    assert (shown["durable"], shown["overflow"]) == (1, b"reject-publish")


def test_a_limit_of_the_redis_port_rejects_beside_arguments_too(node):
    surely(node, "QUEUE.CREATE", queue := new_name(), "ARGUMENTS", "{}", "MAXLEN", 2)
    assert fields(surely(node, "QUEUE.INFO", queue))["overflow"] == b"reject-publish"


def test_nobody_peeks_into_an_exclusive_queue(node, channel):
    channel.queue_declare(queue := new_name(), exclusive=True)
    with pytest.raises(Error, match="^LOCKED"):
        node.call("QUEUE.PEEK", queue)


@pytest.mark.parametrize("arguments", [{}, {"x-overflow": "reject-publish"}], ids=str)
def test_each_setting_of_a_declared_queue_changes_only_itself(node, channel, arguments):
    for option, value, name in [
        ("MAXLEN", 3, "max_length"),
        ("MAXBYTES", 3, "max_bytes"),
        ("MAXAGE", 3, "max_age_ms"),
        ("LEASE", 300, "lease_ms"),
        ("BACKOFF", 3, "backoff_ms"),
        ("BACKOFFMAX", 3, "backoff_max_ms"),
        ("DEDUPWINDOW", 3, "dedup_window_ms"),
        ("ATTEMPTS", 0, "attempts"),
    ]:
        queue = new_queue(channel, arguments)
        before = fields(surely(node, "QUEUE.INFO", queue))
        surely(node, "QUEUE.CREATE", queue, option, value)
        assert fields(surely(node, "QUEUE.INFO", queue)) == before | {name: value or None}


def test_no_part_of_a_late_declaration_is_accepted_without_effect(node, channel):
    created, implicit = new_name(), new_name()
    surely(node, "QUEUE.CREATE", created, "MAXLEN", 5)
    channel.queue_declare(created, arguments={"x-overflow": "drop-head"})
    assert fields(surely(node, "QUEUE.INFO", created))["overflow"] == b"drop-head"
    surely(node, "QUEUE.PUT", implicit, "m")
    Inbox(channel, implicit)
    channel.queue_declare(implicit)
    for name, more in [
        ("auto_delete", {"auto_delete": True}),
        ("x-consumer-timeout", {"arguments": {"x-consumer-timeout": 5000}}),
    ]:
        assert name in refusal(channel.connection, lambda c: c.queue_declare(implicit, **more))[1]


def test_delayed_messages_do_not_push_ready_ones_out(node, channel):
    queue = new_queue(channel, {"x-max-length": 1, "x-max-length-bytes": 5})
    surely(node, "QUEUE.PUT", queue, "later", "DELAY", 3_600_000)
    put(channel, queue, "now")
    assert drain(channel, queue) == ["now"]


def test_a_blocked_client_that_has_gone_gives_its_messages_back():
    with serving_queues(1) as cluster, connect(cluster.nodes[0].amqp) as connection:
        node, channel = cluster.nodes[0], confirming(connection)
        queue = new_queue(channel)
        put(channel, queue, 100_000 * "m")
        cluster.keyspace("set", "@queues", "--bytes-max", "50KiB")
        poll(lambda: code_of(surely(node, "QUEUE.PUT", "x", "m")) == "OOM", PATIENCE, "the quota")
        publish = method_frame(spec.Basic.Publish(routing_key=queue))
        message = publish + header_frame(100_000) + frame(3, 1, 100_000 * b"m")
        with Wire(node.amqp, opening(frame_max=131072)) as wire:
            wire.send(method_frame(spec.Basic.Get(queue=queue)))
            wire.await_method(spec.Basic.GetOk)
            list(itertools.islice(wire.frames(), 2))
            wire.send(22 * message)
        await_depth(channel, queue, 1)


def test_a_refused_login_gets_its_reason_only_if_the_client_has_asked_for_that():
    with serving_queues(1) as cluster:
        close(cluster)
        asking = {"capabilities": {"authentication_failure_close": True}}
        for properties, wanted in (None, []), (asking, [403]):
            with Wire(cluster.nodes[0].amqp, opening(properties=properties)) as wire:
                wire.await_method(spec.Connection.Start)
                assert [one.reply_code for one in itertools.islice(wire.methods(), 1)] == wanted


def test_narrow_rights_give_no_way_to_other_messages():
    with serving_queues(1) as cluster:
        node = cluster.nodes[0]
        close(cluster)
        with logged_in(node, "root") as root:
            rules = "on >pw data=all +@all %W~secret ~mine*"
            root.call("ACL", "SETUSER", "sender", *rules.split())
        with node.resp_client() as sender:
            sender.call("AUTH", "sender", "pw")
            sender.call("QUEUE.PUT", "secret", "m")
            with pytest.raises(Exception, match="NOPERM"):
                sender.call("QUEUE.CREATE", "secret", "DEADLETTER", "mine")
        with connect(node.amqp, "sender", "pw") as connection:
            astray = {"x-dead-letter-exchange": "mine"}
            code, _ = refusal(connection, lambda c: c.queue_declare("secret", arguments=astray))
            assert code == 403

        def call_itself(channel):
            Inbox(channel, REPLIES, auto_ack=True)
            put(channel, f"{REPLIES}.any", "m", reply_to=REPLIES)
            depth(channel, REPLIES)

        with contextlib.closing(connect(node.amqp, "sender", "pw", virtual_host="shop")) as shop:
            assert "reply-to.any" in refusal(shop, call_itself)[1]
