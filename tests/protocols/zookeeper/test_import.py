"""`asterias import zookeeper://` with Debian's ZooKeeper as the source."""
import json
import os

import pytest
from _cli import CHECK_FAILED, UNREACHABLE, USAGE, Background, asterias, told, unused_address
from _tap import PATIENCE, poll
from _users import close, password_of
from _zookeeper import NO_AUTH, NO_NODE, OPEN, connect, hosts_of, real_zookeeper

pytestmark = [pytest.mark.together, pytest.mark.cluster(nodes=1, zookeeper=True)]


@pytest.fixture(scope="module")
def address():
    with real_zookeeper() as found:
        yield found


@pytest.fixture
def source(address):
    with connect(address, login="ann:1") as client:
        yield client
        client.ask("close")


def test_a_copy_has_the_stats_counters_and_acls(cluster, node, session, address, source):
    def imported(user, *words, **keywords):
        secrets = {"ASTERIAS_PASSWORD": password_of("root"), "ASTERIAS_SOURCE_PASSWORD": "secret"}
        words = f"zookeeper://{user}@{hosts_of(address)}", "--user", "root", *words
        return told(node, "import", *words, env=os.environ | secrets, **keywords)

    close(cluster)
    source.create("/q", None)
    source.pipeline([("create", "/q/", b"item", OPEN, 2)] * 600 + [("delete", "/q/0000000599", 0)])
    source.create("/private", acl=[(31, "auth", "")])
    source.ask("set", "/private", bytes(0xFFFFF - 40), 0)
    source.create("/private/masked", acl=[(31, "auth", ""), (1, "world", "anyone")])
    source.create("/alive", mode=1)
    ours = session(node, login="root:" + password_of("root"))
    ours.create("/neighbour")
    assert [one["path"] for one in imported("bob", code=CHECK_FAILED)["problems"]] == ["/private"]
    assert imported("super", "--compare", code=CHECK_FAILED)["differences"] == 2
    report = imported("super", "--replace")
    assert (report["written"], report["ephemerals"]) == (2, 1)
    for path in "/q", "/q/0000000007", "/private", "/private/masked":
        questions = [("get", path, False), ("get_acl", path), ("children", path, False)]
        assert ours.pipeline(questions) == source.pipeline(questions)
    assert ours.create("/q/", mode=2) == [b"/q/0000000600"]
    assert ours.ask("count", "/neighbour") == [0]
    assert session(node, after=source).timeout_ms == 0


def test_it_follows_and_spares_what_clients_have_written(node, session, address, source):
    url, ours = f"zookeeper://{hosts_of(address)}/app", session(node)
    for path in "/app", "/app/old", "/app/old/leaf":
        source.create(path)
    with Background("import", url, "--follow", "--json", "--node", hosts_of(node.resp)) as follower:
        poll(lambda: ours.ask("count", "/app") == [2], PATIENCE, "the copy")
        source.ask("multi", [("delete", "/app/old/leaf", 0), ("delete", "/app/old", 0)])
        poll(lambda: ours.ask("count", "/app") == [0], PATIENCE, "the deletions")
        source.create("/app/last")
        follower.terminate()
        assert json.loads(follower.communicate(timeout=PATIENCE)[0])["equal"]
    assert ours.ask("delete", "/app/last", 0) == []
    assert "--replace" in told(node, "import", url, code=CHECK_FAILED)["problems"][0]["reason"]
    assert ours.ask("count", "/app/last") == NO_NODE
    assert "0 differences" in asterias(node, "import", url, "--replace")
    ours.ask("set_acl", "/app", [(1, "world", "anyone")], 0)
    assert ours.ask("discard", "/app/last", 0, True) == NO_AUTH
    for bad in url + "/", url + "/none", url.replace("//", "//ann:1@"):
        asterias(node, "import", bad, code=USAGE)
    asterias(node, "import", f"zookeeper://{unused_address()}", code=UNREACHABLE)
