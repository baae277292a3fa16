"""What programs can read of the disk of their node, and how much of it they can take."""
import json
import os
import pathlib
import subprocess

import pytest
from _cli import asterias
from _cluster import Cluster
from _locks import surely
from _programs import JOBS, job, needs_sandbox
from _tap import PATIENCE, poll

pytestmark = needs_sandbox
FAILED, CHECK_FAILED, KILLED = 1, 4, 137
SH = ["--", "sh", "-c"]


@pytest.fixture(scope="module")
def cluster(start_shared):
    return start_shared(nodes=2, options=[*JOBS, "--jobs-paths", "/"])


def directories(node):
    return sorted(path.name for path in pathlib.Path(node.data).glob("programs/*"))


def can_mount():
    probe = ["unshare", "--mount", "mount", "--bind", "/usr/local", "/usr/local"]
    return subprocess.run(probe, capture_output=True, check=False).returncode == 0


def test_the_data_of_other_nodes_and_backups_cannot_be_read(cluster, tmp_path):
    node, other = cluster.nodes
    (tmp_path / "a/b").mkdir(parents=True)
    asterias(node, "backup", tmp_path / "a/b/saved")
    for path in (other.data, f"{other.data}/identity", tmp_path, tmp_path / "a/b/saved/manifests"):
        refused = job(node, "run", "--on", 1, "--read", path, "--", "true", code=FAILED)
        assert "belongs to a node or a backup" in refused.stderr


@pytest.mark.skipif(not can_mount(), reason="it needs the right to mount")
def test_settings_nodes_and_backups_below_usr_are_hidden(tmp_path):
    names = ["open", "node.toml", "var/n/identity", "var/n/lock", "saved/asterias-backups"]
    for name in names:
        (tmp_path / name).parent.mkdir(parents=True, exist_ok=True)
        (tmp_path / name).write_text(f"# {name}\n")
    for path in (tmp_path, *tmp_path.rglob("*")):
        path.chmod(0o755)
    cluster = Cluster(nodes=1, options=[*JOBS, "--config", "/usr/local/node.toml"])
    node, bind = cluster.nodes[0], 'mount --bind "$0" /usr/local && exec "$@"'
    node.prefix = ["unshare", "--mount", "sh", "-c", bind, str(tmp_path)]
    with cluster:
        done = job(node, "run", "--", "cat", *(f"/usr/local/{name}" for name in names), code=1)
    assert done.stdout == "# open\n"


def test_a_directory_has_a_limit_and_can_be_erased_on_all_nodes(cluster, node):
    fill = "head -c 3M /dev/urandom > /data/a; mkdir /data/d; >/data/d/f; chmod 500 /data/d"
    both = ["--name", "a/b", "--copies", 2, "--apart"]
    job(node, "run", *both, "--directory", *SH, fill)
    small = job(node, "run", *both, "--disk", "2MiB", "--", "echo", "ran", code=FAILED)
    assert "more than its 2 MiB" in small.stderr and not small.stdout
    assert "--erase" not in small.stderr, "no other node has these files"
    grows = "head -c 9M /dev/urandom > /data/a; sleep 100"
    done = job(node, "run", "--name", "a", "--on", 1, "--disk", "8MiB", *SH, grows, code=KILLED)
    assert "--disk" in done.stderr
    job(node, "run", "--name", "a/b", "--restart", "--", "sleep", 300)
    assert "EXISTS" in str(surely(node, "JOB.RUN", "a/b", json.dumps({"erase": True})))
    job(node, "kill", "a/b", "--erase")
    assert [directories(each) for each in cluster.nodes] == [["a.1", "a.1.lock"], []]
    job(node, "ps", "a/b", code=CHECK_FAILED)
    assert surely(node, "JOB.DELETE", "a") == 1
    job(node, "kill", "a", "--erase")
    assert directories(node) == []


def test_scratch_files_are_deleted_before_a_start_and_no_link_is_followed(cluster):
    def start(scratch, script, disk="64MiB", code=0):
        words = ["--name", "s", "--on", 1, "--disk", disk, "--env", f"JOB_SCRATCH={scratch}"]
        return job(cluster.nodes[0], "run", *words, *SH, f"cd /data; {script}", code=code)

    start("a/tmp", "mkdir -p a/tmp b/tmp; ln -s b c; >b/tmp/f; head -c 3M /dev/urandom >a/tmp/f")
    assert start("a/tmp", "find a", disk="2MiB").stdout == "a\n"
    for linked in "c", "c/tmp":
        assert start(linked, "ls c/tmp").stdout == "f\n"
    for outside in "", ".", "/tmp", "b/../..":
        assert "below /data" in start(outside, "true", code=FAILED).stderr
    job(cluster.nodes[0], "kill", "s", "--erase")


def test_no_single_call_takes_much_of_the_disk(cluster):
    script = """fallocate -l 16M /data/a && ! fallocate -l 17M /data/b &&
        fallocate --posix -l 17M /data/b && fallocate --punch-hole -l 17M /data/b"""
    job(cluster.nodes[0], "run", "--name", "takes", "--directory", *SH, script)
    job(cluster.nodes[0], "kill", "takes", "--erase")


def test_an_erasure_names_the_node_that_is_down(start_cluster):
    node, _, lost = start_cluster(options=JOBS).nodes
    job(node, "run", "--name", "d", "--on", 3, "--directory", "--", "true")
    lost.kill()
    assert "node 3 may still have" in job(node, "kill", "d", "--erase", code=FAILED).stderr
    assert os.path.isdir(f"{lost.data}/programs/d.1")
    lost.start()
    poll(
        lambda: job(node, "kill", "d", "--erase", code=None).returncode == 0,
        PATIENCE,
        "the erasure",
    )
    assert directories(lost) == []
