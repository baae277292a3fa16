"""CL.THROTTLE is one limit for the whole cluster."""
import contextlib
import functools

from _background import beside
from _locks import leader_first, surely
from _resp import Error, encode
from _tap import PATIENCE, poll

LIMIT = ["CL.THROTTLE", "api", 29, 1, 86400]  # 30 at once, and then one a day


def passed(nodes, tries):
    clients = [node.resp_client() for node in nodes]
    for client in clients:
        client.send(tries * encode(*LIMIT))
    replies = [client.reply() for client in clients for _ in range(tries)]
    for client in clients:
        client.close()
    return sum(isinstance(reply, list) and reply[0] == 0 for reply in replies)


def test_three_gateways_and_a_new_leader_let_one_burst_through_and_refusals_write_nothing(cluster):
    count = passed(cluster.nodes, 6)
    leader, *others = leader_first(cluster, "default")
    leader.kill()
    count += passed(others, 20)
    while surely(others[0], *LIMIT)[0] == 0:
        count += 1
    assert 0 < count <= 30

    def entries():
        return sum(node.metric('asterias_group_entries_total{group="2"}') for node in others)

    before = entries()
    assert {surely(others[i % 2], *LIMIT)[0] for i in range(60)} == {1}
    assert before > 0 and entries() - before < 10  # a leader has some of its own


def test_what_passes_while_leaders_are_killed_is_at_most_the_rate_and_one_burst(cluster):
    """The bound comes from the clock of the cluster, so a slow machine only loosens it."""
    burst, rate = 60, 2
    counts = dict.fromkeys(cluster.nodes, (0, 0))

    def now():
        seconds, micros = map(int, surely(cluster.running()[0], "TIME"))
        return seconds + micros / 1e6

    def press(node, ending):
        while not ending.wait(0.05):
            with contextlib.suppress(OSError, Error), node.resp_client() as client:
                while not ending.wait(0.005):
                    refused = client.call("CL.THROTTLE", "api", burst - 1, rate, 1)[0]
                    counts[node] = (counts[node][0] + 1 - refused, counts[node][1] + refused)

    def await_refusals():
        goal = {node: counts[node][1] + 20 for node in cluster.running()}
        poll(lambda: all(counts[node][1] >= goal[node] for node in goal), PATIENCE, "refusals")

    began = now()
    with beside(*(functools.partial(press, node) for node in cluster.nodes)):
        for _ in range(2):
            await_refusals()
            leader = cluster.leader()
            leader.kill()
            await_refusals()
            leader.start()
        await_refusals()
    total = sum(count for count, _ in counts.values())
    assert burst // 2 < total <= burst + rate * (now() - began + 0.001)
