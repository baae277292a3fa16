"""examples/shop."""
import concurrent.futures

from _cluster import HOST, free_ports, port_is_free
from _locks import surely
from _resp import Resp
from _shop import PATIENCE, balanced, order, shop, visit
from _tap import poll

OPTIONAL = ("proxy", "etcd", "dns", "amqp", "mqtt", "kafka", "s3")
STOCK = 5


def test_one_command_starts_and_ends_it(monkeypatch):
    monkeypatch.setenv("ASTERIAS_JOBS_NICE", "0")
    doors = (*OPTIONAL, "resp", "http", "peer", "sql", "sql-read", "dashboard", "zookeeper")
    ports = free_ports(len(doors))
    with shop("--nodes=1", "--jobs", *(f"--{door}-port={n}" for door, n in zip(doors, ports))):
        proxies = [(HOST, ports[0])]
        with Resp((HOST, ports[doors.index("resp")])) as client:  # these must block no parcel
            for _ in range(20):
                client.call("QUEUE.PUT", "shop:parcels", "unpaid")
        answer = order(proxies, 1, "tea")
        assert answer == {"order": "1", "state": "shipped", "item": "tea", "cents": 450}
        assert {"table", "till"} < balanced(proxies, [answer])["books"].keys()
    assert all(map(port_is_free, ports))


def test_the_books_agree_after_each_node_was_killed_and_not_after_a_forgery(start_cluster):
    cluster = start_cluster(**dict.fromkeys(OPTIONAL, True), sql=True, shards=2)  # without --jobs
    proxies, running = [node.proxy for node in cluster.nodes], []
    with shop("--node", ",".join("%s:%d" % node.http for node in cluster.nodes)):
        with concurrent.futures.ThreadPoolExecutor(18) as pool:
            for victim in cluster.nodes:
                numbers = [f"{victim.index}-{i}" for i in range(6)]
                for number, item in zip(numbers, 3 * ["tea", "cup"]):
                    running.append(pool.submit(order, proxies, number, item))
                keys = [f"shop:order:{number}" for number in numbers]
                poll(lambda: surely(victim, "EXISTS", *keys), PATIENCE, "the first payment")
                cluster.restart(victim)
        answers = [future.result() for future in running]
        assert balanced(proxies, answers)["sales"] == 2 * STOCK

        sold, node = next(one for one in answers if one["state"] == "shipped"), cluster.nodes[0]
        surely(node, "TOPIC.APPEND", "sales", sold["cents"], "HEADER", "order", sold["order"])
        surely(node, "FILE.DELETE", f"shop-invoices/{sold['order']}")
        surely(node, "HSET", "shop:stock:tea", "left", 1)
        books = poll(lambda: visit(proxies, "/books"), PATIENCE, "the audit")["books"]
    assert {name for name, said in books.items() if said != "agrees"} == {"topic", "files", "stock"}
