"""CL.THROTTLE is one limit for the whole cluster."""
from _locks import leader_first, surely
from _resp import encode

LIMIT = ["CL.THROTTLE", "api", 29, 1, 86400]  # 30 at once, and then one a day


def passed(nodes, tries):
    clients = [node.resp_client(30) for node in nodes]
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
