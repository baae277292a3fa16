"""A plugin of pytest for the suite of py-consul, which gives each test a new cluster."""
import pathlib
import sys
import types

import pytest

sys.path.append(str(pathlib.Path(__file__).resolve().parent.parent))

from _cluster import HOST, Cluster

PORT = 8500  # the suite's health checks expect the server itself there


@pytest.fixture
def consul_instance():
    cluster = Cluster()
    cluster.nodes[0].consul = HOST, PORT
    with cluster:
        yield types.SimpleNamespace(port=PORT, version="1.22.0")


@pytest.fixture
def consul_port(consul_instance):
    return consul_instance.port, consul_instance.version
