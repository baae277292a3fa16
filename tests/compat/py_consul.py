#!/usr/bin/python3
"""usage: ./dev compat py-consul=CHECKOUT

Runs the tests of py-consul for the agent, the catalogue, health and status. CHECKOUT is
criteo/py-consul at the commit 62fd8b5.
"""
from _libraries import Suite

# isort: split
from _cluster import ASTERIAS

UNITS = [f"tests/api/test_{name}.py" for name in ("agent", "catalog", "health", "status")]
LEFT_OUT = ["test_agent_token_set"]  # it needs a server with Consul's ACLs
EXPLAINED = [
    # They expect the check serfHealth, or a node that has not registered.
    *("multi_check", "checks_service_id", "test_catalog", "health_state", "health_node"),
    "health_node_filter",
    # They need script checks or Connect.
    *("agent_checks", "agent_service_connect", "gateway_services"),
    # They operate the agent's process.
    *("agent_reload", "agent_metrics", "agent_monitor*", "agent_token*", "agent_leave"),
]

if __name__ == "__main__":
    suite = Suite("py-consul", __doc__, UNITS[0])
    # The checkout's outer conftest.py starts containers.
    suite.run_pytest("_py_consul_part", LEFT_OUT, "--confcutdir=tests", *UNITS, ASTERIAS=ASTERIAS)
    suite.conclude(suite.reported(), EXPLAINED)
