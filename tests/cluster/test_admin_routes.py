"""The routes of the operator commands follow from their rows."""
import json

from _cluster import fetch


def test_openapi_describes_every_operator_route_and_each_one_answers(cluster):
    address = cluster.nodes[0].http
    paths = json.loads(fetch(address, "/v1/openapi.json"))["paths"]
    names = {path.removeprefix("/v1/admin/") for path in paths if path.startswith("/v1/admin/")}
    assert names >= {"status", "why", "node", "nodes", "replica", "keyspace", "upgrade", "config"}
    for name in names:
        assert name == "status" or f"/v1/{name}" in paths
        query = "?nodes=1" if name == "may-stop" else ""
        assert json.loads(fetch(address, f"/v1/admin/{name}{query}")), name
    op = paths["/v1/admin/keyspace"]["post"]["parameters"][0]
    assert op["name"] == "op"
    assert op["schema"]["enum"] == ["create", "drop", "set", "check", "restored"]
