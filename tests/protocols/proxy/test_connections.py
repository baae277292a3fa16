"""gRPC through a TCP route, and a node that runs out of descriptors."""
import concurrent.futures
import contextlib

import grpc
import pytest
from _cluster import HOST, free_ports
from _locks import surely
from _tap import SHORT_PATIENCE, poll
from _tls import certificates


@contextlib.contextmanager
def grpc_service(credentials):
    """Its one method answers each message of a stream with its reverse."""
    reverse = grpc.stream_stream_rpc_method_handler(lambda words, _: (w[::-1] for w in words))
    server = grpc.server(concurrent.futures.ThreadPoolExecutor(2))
    server.add_generic_rpc_handlers([grpc.method_handlers_generic_handler("S", {"R": reverse})])
    (port,) = free_ports(1)
    if credentials:
        server.add_secure_port(f"{HOST}:{port}", credentials)
    else:
        server.add_insecure_port(f"{HOST}:{port}")
    server.start()
    try:
        yield port
    finally:
        server.stop(0)


@pytest.mark.parametrize("tls", [False, True])
def test_a_tcp_route_carries_the_streams_of_grpc(start_cluster, sites, tmp_path, tls):
    certificates(tmp_path, "inner")
    pem = {path.name: path.read_bytes() for path in tmp_path.glob("*.[ck][re][ty]")}
    own = ["--tls-cert", f"{tmp_path}/server.crt", "--tls-key", f"{tmp_path}/server.key"]
    site, (port,) = sites(start_cluster(nodes=1, proxy=True).nodes[0]), free_ports(1)
    inner = grpc.ssl_server_credentials([(pem["inner.key"], pem["inner.crt"])])
    with grpc_service(inner if tls else None) as behind:
        site.register(site.name, behind)
        site.route("-grpc", port=port, tls=tls, http2=tls)
        address, direct = f"{HOST}:{port}", [("grpc.enable_http_proxy", 0)]
        if tls:
            site.policy(tls={"name": "inner", "ca": pem["ca.crt"].decode()})
            site.node.terminate()
            site.node.options = [*site.node.options, *own]
            site.node.start()
            trust = grpc.ssl_channel_credentials(pem["ca.crt"])
            channel = grpc.secure_channel(address, trust, direct)
        else:
            channel = grpc.insecure_channel(address, direct)
        words = [b"ab", b"xy" * 2**20, b""]
        with channel:
            answers = channel.stream_stream("/S/R")(iter(words), timeout=60, wait_for_ready=True)
            assert list(answers) == [word[::-1] for word in words]


@pytest.mark.cluster(nodes=1, proxy=True)
def test_clients_of_the_proxy_leave_the_node_its_descriptors(cluster, sites):
    node = cluster.nodes[0]
    node.terminate()
    node.prefix = ["prlimit", "--nofile=400"]
    cluster.revive(node)
    site = sites(node)
    site.add()
    with contextlib.ExitStack() as stack:
        for _ in range(500):
            client = stack.enter_context(site.connect())
            with contextlib.suppress(OSError):
                client.sendall(f"GET / HTTP/1.1\r\nHost: {site.name}\r\n\r\n".encode())
                assert client.recv(12) in (b"HTTP/1.1 200", b"HTTP/1.1 503", b"")
        assert 0 < node.metric("asterias_proxy_connections") < 400
        assert surely(node, "SET", "k", 1) and surely(node, "GET", "k") == b"1"
    poll(lambda: site.ask().status == 200, SHORT_PATIENCE, "a request")
    assert "Too many open files" not in node.log()
