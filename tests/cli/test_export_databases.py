"""`asterias export` leaves no database out."""
from _cluster import run
from _resp import send


def test_an_export_fails_for_keys_in_a_database_beyond_the_setting(start_cluster, tmp_path):
    cluster = start_cluster(nodes=1, options=["--databases", "64"])
    node, file = cluster.nodes[0], tmp_path / "all.rdb"
    send(node.resp, [("SELECT", 40), ("SET", "far", 1)])
    node.options = []
    cluster.restart(node)
    done = run("export", file, "--node", cluster.endpoints())
    assert done.returncode != 0 and "--databases 41" in done.stderr and not file.exists()
