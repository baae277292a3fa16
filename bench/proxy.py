"""The rows `proxy`: one node beside HAProxy and nginx, before the same backend, under wrk."""
from functools import partial

from _resp import Resp
from measuring import Bench
from processes import cpu_seconds, free_port_base, wait_until
from sizes import Figures
from systems import System
from web_servers import BODY_BYTES, Haproxy, Nginx, get, wrk

CLIENTS = 64


def load(bench: Bench, system: System, port: int, path: str) -> Figures:
    pids = system.pids()
    before = cpu_seconds(pids)
    figures = wrk(port, path, CLIENTS, bench.options.seconds)
    if figures["broken"] or figures["refused"] or not figures["requests"]:
        raise RuntimeError(f"wrk at {system.name}: {figures}")
    figures["cpu_us"] = (cpu_seconds(pids) - before) * 1e6 / figures["requests"]
    bench.raw.append(dict(figures, system=system.name, mode=f"proxy {path}", clients=CLIENTS))
    return figures


def add_route(ours: System, port: int, backend: int) -> None:
    with Resp(("127.0.0.1", ours.ports[0]), 60) as client:
        client.call("SERVICE.REGISTER", "web", "web-1", "127.0.0.1", backend)
        client.call("PROXY.SET", "route", "web", '{"service": "web"}')
    wait_until("the route works", partial(get, port), 60)


def compare(bench: Bench, backend: int) -> None:
    ours, port = bench.asterias(1), free_port_base(1)
    ours.command += f" --proxy-port {port} --shards 1"
    peers = [bench.make(Haproxy, backend), bench.make(Nginx, backend)]
    with bench.running(ours, *peers):
        add_route(ours, port, backend)
        for path, size in BODY_BYTES.items():
            own, *theirs = bench.alternate(
                partial(load, bench, ours, port, path),
                *(partial(load, bench, peer, peer.ports[0], path) for peer in peers),
            )
            for peer, figures in zip(peers, theirs):
                what = f"proxied GET/s of {size:,} bytes, {CLIENTS} clients, against {peer.name}"
                bench.table.compare(what, own, figures, "per_second")
                bench.table.compare("  CPU us each", own, figures, "cpu_us", "{:.1f}")
                bench.table.compare("  p99 us", own, figures, "p99_us")


def proxy(bench: Bench) -> None:
    backend = bench.make(Nginx)
    with bench.running(backend):
        compare(bench, backend.ports[0])
