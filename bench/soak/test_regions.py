"""One cluster over three regions: what commands cost, and what the loss of the home costs."""
import concurrent.futures
import statistics
import subprocess
import time
from collections.abc import Callable

import pytest
from _cli import CHECK_FAILED, asterias, await_why, told
from _cluster import Cluster, Node, kill_together
from _fragments import expect_files, upload
from _locks import surely
from _resp import Error
from _shop import balanced, order, shop
from _sql import Ledger, Site
from _tap import PATIENCE, expect, poll
from soak.claims import Claims

REGIONS = ("eu", "eu", "eu", "us", "us", "asia", "asia")
ROUND_TRIPS_MS = {("eu", "us"): 30, ("asia", "eu"): 60, ("asia", "us"): 80}
SHOP_DOORS = ("proxy", "etcd", "dns", "amqp", "mqtt", "kafka", "s3")


def region_of(node: Node) -> str:
    return REGIONS[node.index]


def spread(cluster: Cluster) -> Cluster:
    for node in cluster.nodes:
        node.options = [*node.options, "--region", region_of(node), "--zone", f"z{node.index}"]

    def round_trip_ms(one: Node, other: Node) -> int:
        first, second = sorted([region_of(one), region_of(other)])
        return ROUND_TRIPS_MS.get((first, second), 0)

    cluster.set_distances(round_trip_ms)
    return cluster


def set_goal(node: Node, *words: str) -> None:
    """The command is refused until all nodes have entered their regions."""
    poll(lambda: asterias(node, "placement", "set", *words), PATIENCE, "the goal",
         ignoring=AssertionError)


def await_goals(node: Node) -> None:
    def are_met() -> bool:
        time.sleep(0.5)
        return all(goal.get("met", True) for goal in told(node, "placement", "list")["goals"])

    poll(are_met, 3 * PATIENCE, "the goals", ignoring=AssertionError)


def median_ms(node: Node, *words: str, choice: str = "default") -> float:
    taken = []
    with node.resp_client() as client:
        client.call("ASTERIAS.CONSISTENCY", choice)
        for _ in range(40):
            began = time.monotonic()
            client.call(*words)
            taken.append(1000 * (time.monotonic() - began))
            time.sleep(0.01)
    return statistics.median(taken)


def under_load(node: Node, key: str) -> tuple[float, float]:
    """The writes per second of 200 clients, and the median time of one further client."""
    load = ["redis-benchmark", "-p", str(node.resp[1]), "-c", "200", "-n", "30000", "--csv"]
    with subprocess.Popen([*load, "SET", key, 256 * "v"], stdout=subprocess.PIPE) as process:
        time.sleep(0.2)
        took = median_ms(node, "SET", key, "v")
        return float(process.communicate()[0].splitlines()[-1].split(b'"')[3]), took


def terms_of(node: Node) -> dict[str, int]:
    return {one["keyspace"]: one["term"] for one in told(node, "replica", "list")["groups"]}


@pytest.mark.soak("regions")
def test_costs(claims: Claims, calm_seconds: int = 600) -> None:
    """Commands cost what their goals say, and a calm cluster holds no election (12 min)."""
    with spread(Cluster(nodes=len(REGIONS))) as cluster:
        home = cluster.nodes[0]
        set_goal(home, "--home", "eu", "--survive", "region")
        set_goal(home, "near", "--home", "eu", "--survive", "zone")
        for name in ("near", "safe"):
            cluster.keyspace("create", name)
        await_goals(home)
        print(asterias(home, "placement", "list"), asterias(home, "keyspace", "describe", "safe"))
        for name, most in (("near", 10), ("safe", 1.3 * ROUND_TRIPS_MS["eu", "us"])):
            took = max(median_ms(node, "SET", f"{name}:k", "v") for node in cluster.nodes[:3])
            with claims.claim(f"a write to {name} takes {took:.1f} ms, below {most}"):
                expect(took < most, "too slow")
            rate, took = under_load(home, f"{name}:k")
            with claims.claim(f"it takes {took:.1f} ms beside {rate:.0f} writes a second"):
                expect(took < most, "too slow")
        surely(home, "FILE.CREATE", "b")
        upload(home, "first", size=16 << 20)
        await_goals(home)
        began = time.monotonic()
        files = upload(home, *"0123", size=16 << 20)
        print(f"four files of 16 MiB are uploaded in {time.monotonic() - began:.1f} s")
        for node in (home, cluster.nodes[-1]):
            began = time.monotonic()
            expect_files(node, files)
            print(f"they are read in {region_of(node)} in {time.monotonic() - began:.1f} s")
        for node in cluster.nodes:
            strict = median_ms(node, "GET", "safe:k")
            bounded = median_ms(node, "GET", "safe:k", choice="age=1s")
            what = f"{node} in {region_of(node)} reads in {strict:.1f} ms, and bounded locally"
            with claims.claim(f"{what}, in {bounded:.1f} ms"):
                expect(bounded < 5, "too slow")
        poll(lambda: told(home, "node", "list")["settled"], 3 * PATIENCE, "an idle balancer")
        before, end = terms_of(home), time.monotonic() + calm_seconds
        logged = [len(node.log()) for node in cluster.nodes]
        while time.monotonic() < end:
            surely(cluster.nodes[-1], "INCR", "safe:n")
            time.sleep(0.5)
        changed = {name for name, term in terms_of(home).items() if term != before[name]}
        for node, begin in zip(cluster.nodes, logged):
            print(node.log()[begin:], end="")
        with claims.claim(f"no election in {calm_seconds} s"):
            expect(not changed, f"new terms in {changed}")


def seconds_until(began: float, serves: Callable[[], object]) -> float:
    poll(serves, PATIENCE, "an answer", ignoring=(OSError, Error, AssertionError))
    return time.monotonic() - began


@pytest.mark.soak("regions")
def test_shop_loses_its_home(claims: Claims) -> None:
    """The shop's data is served within 5 s without its home, and the leaders return (2 min)."""
    with spread(Cluster(nodes=len(REGIONS), **dict.fromkeys(SHOP_DOORS, True))) as cluster:
        home, away = cluster.nodes[:3], cluster.nodes[3]
        set_goal(away, "--home", "eu", "--survive", "region")
        proxies = [node.proxy for node in cluster.nodes[3:]]
        with shop("--node", ",".join("%s:%d" % node.http for node in cluster.nodes)):
            answers = [order(proxies, "first", "tea")]
            for feature in ("QUEUE", "TOPIC", "FILE"):
                surely(away, f"{feature}.CREATE", "probe")
            surely(away, "FILE.CREATE", "b")
            files = upload(away, "k", size=16 << 20)
            await_goals(away)
            probes = {
                "keys": lambda: away.call("INCR", "probe"),
                "queues": lambda: away.call("QUEUE.PUT", "probe", "m"),
                "topics": lambda: away.call("TOPIC.APPEND", "probe", "r"),
                "files": lambda: away.call("FILE.PUT", "probe/f", "x" * (1 << 20)),
            }

            def expect_service(loss: str) -> None:
                began = time.monotonic()
                with concurrent.futures.ThreadPoolExecutor(len(probes)) as pool:
                    waits = pool.map(seconds_until, [began] * len(probes), probes.values())
                for what, wait in zip(probes, waits):
                    with claims.claim(f"{what} serve {wait:.1f} s after the home is {loss}"):
                        expect(wait < 5, "too late")

            with concurrent.futures.ThreadPoolExecutor(8) as pool:
                running = [pool.submit(order, proxies, n, ("tea", "cup")[n % 2]) for n in range(8)]
                time.sleep(0.3)
                kill_together(home)
                expect_service("killed")
            answers += [future.result() for future in running]
            with claims.claim("the books agree without the home, and the files are whole"):
                balanced(proxies, answers)
                expect_files(away, files)
            began = time.monotonic()
            cluster.revive(*home)
            await_goals(away)
            with claims.claim(f"all goals hold {time.monotonic() - began:.0f} s after the start"):
                balanced(proxies, [*answers, order(proxies, "last", "cup")])
        for node in home:
            node.stop()
        expect_service("frozen")


@pytest.mark.soak("regions")
def test_postgresql_follows(claims: Claims) -> None:
    """The primary moves to the home, fails over when that is lost, and returns (5 min)."""
    cluster = spread(Cluster(nodes=6))
    with Site(cluster) as site:
        home, away = cluster.nodes[:3], cluster.nodes[3]
        set_goal(away, "@sql", "--home", "us", "--survive", "region")
        url = site.create("shop", "--memory", "256MiB")
        regions = {one["node"]: one["region"] for one in site.json("node", "list")["nodes"]}

        def await_primary(wanted: str) -> None:
            def is_placed(server: dict[str, list[dict[str, object]]]) -> bool:
                roles = {regions[one["node"]]: one["role"] for one in server["copies"]}
                whole = sorted(map(str, roles.values())) == ["primary", *2 * ["synchronous"]]
                return len(server["copies"]) == 3 and whole and roles[wanted] == "primary"

            site.until(is_placed, f"a replica in each region, and the primary in {wanted}")

        await_primary("us")
        set_goal(away, "@sql", "--regions", "us", "--force")
        await_why(away, CHECK_FAILED, "server shop misses the goal", "allows only 2 of 3")
        set_goal(away, "@sql", "--home", "us", "--survive", "region")
        await_primary("us")
        site.run("sql", "outbox", "shop", "--queue", "paid")
        with Ledger(url, [away.sql]) as ledger:
            set_goal(away, "--home", "eu", "--survive", "region")
            asterias(away, "placement", "clear", "@sql")
            await_primary("eu")
            await_goals(away)
            ledger.goes_on()
            first = len(ledger.acknowledged)
            kill_together(home)
            time.sleep(1)
            ledger.goes_on()
            with claims.claim(f"commits pause for {ledger.pause_since(first - 1):.0f} s"):
                expect(ledger.pause_since(first - 1) < 45, "too long")
            cluster.revive(*home)
            await_primary("eu")
            ledger.goes_on()
        with claims.claim("no commit is lost"), away.resp_client() as client:
            ledger.check(client)
