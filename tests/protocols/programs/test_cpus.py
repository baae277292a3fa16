"""asterias run --cpus. A plain folder stands for the cgroup. `./dev soak cpus` has a real one."""
import json
import pathlib
from collections.abc import Callable

from _cluster import Cluster
from _programs import JOBS, job, needs_sandbox, show
from _resp import refusal
from _tap import PATIENCE, poll

pytestmark = needs_sandbox
FAILED, USAGE = 1, 2


def test_a_limited_job_enters_a_cgroup_of_its_own(
    start_cluster: Callable[..., Cluster], tmp_path: pathlib.Path
) -> None:
    (tmp_path / "cgroup.controllers").write_text("cpuset cpu memory\n")
    (node,) = start_cluster(nodes=1, options=[*JOBS, "--jobs-cgroup", str(tmp_path)]).nodes
    job(node, "run", "--name", "half", "--cpus", 0.5, "--", "true")
    (group,) = tmp_path.glob("job-*")
    written = {path.name: path.read_text() for path in group.iterdir()}
    assert written == {"cpu.max": "50000 100000", "cpu.weight.nice": "0", "cgroup.procs": "0"}
    assert (tmp_path / "cgroup.subtree_control").read_text() == "+cpu"
    # As in a real cgroup, the files do not keep the folder from being removed.
    for path in group.iterdir():
        path.unlink()
    job(node, "run", "--", "true")
    poll(lambda: not group.exists(), PATIENCE, "the removal of the cgroup")
    assert show(node, "half")["millicpus"] == 500
    assert "and 0.5 CPUs for each copy" in job(node, "ps", "half").stdout


def test_a_limit_that_cannot_be_kept_is_refused(
    start_cluster: Callable[..., Cluster], tmp_path: pathlib.Path
) -> None:
    (tmp_path / "cgroup.controllers").write_text("cpuset memory\n")
    (node,) = start_cluster(nodes=1, options=[*JOBS, "--jobs-cgroup", str(tmp_path)]).nodes
    done = job(node, "run", "--cpus", 1, "--", "echo", "ran", code=FAILED)
    assert not done.stdout and "controller cpu" in done.stderr and "jobs-cgroup" in done.stderr
    assert [path.name for path in tmp_path.iterdir()] == ["cgroup.controllers"]
    for cpus in 0, 0.001, 2000:
        assert "0.01 to 1024" in job(node, "run", "--cpus", cpus, "--", "true", code=USAGE).stderr
    with node.resp_client() as client:
        description = json.dumps({"command": ["true"], "millicpus": 9})
        assert "from 10 to" in refusal(client, "JOB.RUN", "j", description)
