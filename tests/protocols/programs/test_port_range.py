"""With jobs-ports-from, programs get their ports from a range."""
from _cli import finished
from _cluster import free_ports
from _programs import JOBS, job, needs_sandbox, show
from _tap import PATIENCE, poll

pytestmark = needs_sandbox


def test_no_port_is_given_twice_although_no_program_has_bound_it(start_cluster):
    ports = list(free_ports(2))
    options = [*JOBS, f"--jobs-ports-from={ports[0]}", "--jobs-ports-count=2"]
    node = start_cluster(nodes=1, options=options).nodes[0]
    job(node, "run", "-d", "--name", "idle", "--copies", 2, "--port", "--", "sleep", "300")

    def given():
        return sorted(port for copy in show(node, "idle")["copies"] for port in copy["ports"])

    poll(lambda: given() == ports, PATIENCE, "both ports")
    assert b"raise jobs-ports-count" in finished(node, "run", "--port", "--", "true").stderr
