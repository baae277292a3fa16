"""`asterias export` takes the libraries of functions along."""
import subprocess

from _cluster import run

LIBRARY = "#!lua name=shop\nredis.register_function('answer', function() return 42 end)"


def test_an_export_has_the_functions_for_redis_and_for_another_cluster(start_cluster, tmp_path):
    old, new = start_cluster(nodes=1), start_cluster(nodes=1)
    file = tmp_path / "all.rdb"
    old.nodes[0].call("FUNCTION", "LOAD", LIBRARY)
    for command, cluster in (("export", old), ("import", new)):
        run(command, file, "--node", cluster.endpoints(), code=0)
    subprocess.run(["redis-check-rdb", file], capture_output=True, check=True)
    assert new.nodes[0].call("FCALL", "answer", 0) == 42
