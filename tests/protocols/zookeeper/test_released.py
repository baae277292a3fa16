"""A tree of version 0.4.0 loses the hashes of users' passwords, and its zxids keep rising."""
import itertools
import pathlib
from collections.abc import Callable

import pytest
from _cluster import Cluster, Node
from _released import FOLDER, Released, unpack_backups
from _tap import PATIENCE, poll
from _users import add_user, http_as, logged_in, order, password_of
from _zookeeper import Client, connect, digest_of

ARCHIVE = FOLDER / "1b96004-hashes.tar.xz"
OPEN_VIEW, READ_VIEW, CLOSE_VIEW = 0, 1, 3
VIEWS = itertools.count(1)


def records_of_tree(node: Node) -> bytes:
    """All that a backup reads of the tree, which includes the ACLs in its stored events."""
    page = http_as(node, "root").ask("GET", "/v1/keyspace").ok()
    (tree,) = (one for one in page["keyspaces"] if one["name"] == "@zookeeper")
    head, number = ("ASTERIAS.BACKUP", tree["id"], page["generation"]), next(VIEWS)
    with logged_in(node, "root") as root:
        root.call(*head, OPEN_VIEW, number, "")
        cursor, records = root.call(*head, READ_VIEW, number, "")[:2]
        while cursor:
            cursor, more = root.call(*head, READ_VIEW, number, cursor)[:2]
            records += more
        root.call(*head, CLOSE_VIEW, number, "")
    return bytes(records)


def acl_of(client: Client, path: str) -> list[bytes]:
    return [scheme + b":" + name for _, scheme, name in client.ask("get_acl", path)[0]]


def expect_only_the_hash_of_storm_to_go(node: Node) -> str:
    """Returns the login that storm had."""
    with connect(node.zookeeper, login="root:" + password_of("root")) as root:
        data, saved = root.ask("get", "/storm", False)
        hashed = digest_of(login := str(data.decode())).encode()
        poll(lambda: hashed not in records_of_tree(node), PATIENCE, "the end of the hash")
        assert digest_of("kafka:secret").encode() in records_of_tree(node), "kafka is no user"
        assert acl_of(root, "/storm/chosen") == [b"digest:" + digest_of("storm:other").encode()]
        assert acl_of(root, "/storm") == acl_of(root, "/storm/n0000000299") == [b"sasl:storm"]
        zxids = [root.ask("set", "/storm/chosen", b"", -1)[0].mzxid for _ in range(3)]
        assert 2**56 < saved.mzxid < zxids[0] and len(set(map(float, zxids))) == 3
    return login


def test_an_upgrade_removes_the_hash(start_cluster: Callable[..., Cluster]) -> None:
    cluster = Released(ARCHIVE, "hashes")
    cluster.nodes[0].open_doors("zookeeper")
    (node,) = start_cluster(cluster).nodes
    order(node, "upgrade", "finalize")
    with connect(node.zookeeper, login=expect_only_the_hash_of_storm_to_go(node)) as owner:
        assert owner.create("/storm/new") == [b"/storm/new"]


@pytest.mark.parametrize("words", ["", "--app=storm --id=latest --yes"])
def test_a_restore_does_not_bring_it_back(
    start_cluster: Callable[..., Cluster], tmp_path: pathlib.Path, words: str
) -> None:
    (node,) = start_cluster(nodes=1, zookeeper=True).nodes
    with connect(node.zookeeper) as early:
        early.ask("close")
    if words:
        add_user(node, "root", "--role", "admin")
    store = unpack_backups(ARCHIVE, tmp_path)
    order(node, "restore", *store, *words.split(), user="root" if words else "default")
    expect_only_the_hash_of_storm_to_go(node)
