"""asterias import redis:// from Valkey 9, which sends its own format only on request."""
import pytest
from _cli import told
from _cluster import Cluster
from _rdb import FAR, SAMPLE, fill
from _redis_server import redis_server
from conda import installed_prefix


@pytest.mark.soak("valkey-import")
@pytest.mark.cluster(nodes=1)
def test_hash_fields_keep_their_deadlines(cluster: Cluster) -> None:
    """A running Valkey 9.1 is imported and compared, with a hash field that has a TTL."""
    prefix = installed_prefix("valkey", "valkey-server=9.1", "valkey-server")
    node, program = cluster.nodes[0], str(prefix / "bin/valkey-server")
    with redis_server("--repl-diskless-sync-delay", 0, program=program) as valkey:
        fill(valkey, [("HSETEX", "h", "PXAT", FAR, "FIELDS", 1, "f", 1), *SAMPLE])
        url = "redis://{}:{}".format(*valkey)
        imported = told(node, "import", url)["imported"]
        assert told(node, "import", url, "--compare")["compared"] == imported
    assert node.call("HPEXPIRETIME", "h", "FIELDS", 1, "f") == [FAR]
