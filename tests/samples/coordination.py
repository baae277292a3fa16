"""Locks, the keys and leases of etcd, and the znodes and sessions of ZooKeeper."""
from typing import Any

import etcd3
from _cluster import Cluster, Node
from _tap import PATIENCE, poll
from kazoo.client import KazooClient

from samples.sample import ITEMS, RedisSample, Sample, patiently

DAY_MS = 86_400_000


class Locks(RedisSample):
    keyspaces = ("@locks",)
    is_durable = False

    def write(self, item: str) -> None:
        self.call("LOCK.ACQUIRE", item, self.call("LEASE.GRANT", DAY_MS))

    def read(self) -> set[str]:
        return {item for item in ITEMS if self.call("LOCK.DESCRIBE", item)}

    def numbers(self) -> dict[str, int]:
        lease = self.call("LEASE.GRANT", DAY_MS)
        return {"token": int(self.call("LOCK.ACQUIRE", f"lock of {lease}", lease))}

    def hold(self, seconds: int) -> None:
        self.lease = patiently(lambda: self.call("LEASE.GRANT", 1000 * seconds))
        self.token = patiently(lambda: self.call("LOCK.ACQUIRE", "held", self.lease))

    def renew(self) -> None:
        patiently(lambda: self.unless("NOLEASE", "LEASE.RENEW", self.lease))

    def finish(self) -> None:
        assert patiently(lambda: self.call("LOCK.TOKEN", "held", self.lease)) == self.token

    def expect_aborted(self) -> None:
        self.expect_refused("NOLEASE", "LEASE.RENEW", self.lease)
        self.expect_refused("FENCED", "ASTERIAS.FENCE", "held", self.token, "SET", "late", 1)


class Etcd(Sample):
    keyspaces = ("@etcd",)

    def __init__(self, cluster: Cluster, node: Node) -> None:
        super().__init__(cluster, node)
        eager = [(f"grpc.{which}_reconnect_backoff_ms", 100) for which in ("initial", "max")]
        ca = self.secrets and self.secrets.ca
        self.etcd = etcd3.client(*node.etcd, ca, timeout=PATIENCE, grpc_options=eager)
        self.closing.enter_context(self.etcd)

    @property
    def client(self) -> Any:
        """Unless somebody waits for it, gRPC works on a new connection only every 5 s. A call
        waits here, because the thread of channel_ready_future() can outlive the channel."""
        check_health = self.etcd.channel.unary_unary("/grpc.health.v1.Health/Check")
        check_health(b"", PATIENCE, wait_for_ready=True)
        if secrets := self.secrets:  # the library itself would never log in again
            login = etcd3.etcdrpc.AuthenticateRequest(name=secrets.user, password=secrets.password)
            answer = etcd3.etcdrpc.AuthStub(self.etcd.channel).Authenticate(login, PATIENCE)
            self.etcd.metadata = (("token", answer.token),)
        return self.etcd

    def write(self, item: str) -> None:
        self.client.put(f"items/{item}", item)

    def read(self) -> set[str]:
        return {value.decode() for value, _ in self.client.get_prefix("items/")}

    def numbers(self) -> dict[str, int]:
        return {"revision": self.client.put("counted", "").header.revision}

    def hold(self, seconds: int) -> None:
        self.lease = patiently(lambda: self.client.lease(seconds))
        patiently(lambda: self.client.put("held", "yes", self.lease))

    def refresh(self) -> int:
        return int(patiently(lambda: list(self.client.refresh_lease(self.lease.id)))[0].TTL)

    def renew(self) -> None:
        assert self.refresh() > 0

    def finish(self) -> None:
        assert patiently(lambda: self.client.get("held"))[0] == b"yes"

    def expect_aborted(self) -> None:
        assert self.refresh() == 0
        poll(lambda: patiently(lambda: self.client.get("held"))[0] is None, PATIENCE, "no key")


class Znodes(Sample):
    keyspaces = ("@zookeeper",)

    def __init__(self, cluster: Cluster, node: Node) -> None:
        super().__init__(cluster, node)
        self.client = self.connect(40)

    def connect(self, seconds: int) -> Any:
        options: dict[str, Any] = {"connection_retry": {"max_tries": -1, "max_delay": 0.2}}
        if secrets := self.secrets:
            options |= {"use_ssl": True, "ca": str(secrets.ca)}
            options["auth_data"] = [("digest", f"{secrets.user}:{secrets.password}")]
        client = KazooClient("%s:%d" % self.node.zookeeper, seconds, **options)
        self.closing.callback(client.close)
        self.closing.callback(client.stop)
        client.start_async()
        return client

    def write(self, item: str) -> None:
        self.client.ensure_path_async(f"/items/{item}").get(timeout=PATIENCE)

    def read(self) -> set[str]:
        return {one for one in ITEMS if self.stat(f"/items/{one}")}

    def stat(self, path: str) -> Any:
        return self.client.exists_async(path).get(timeout=PATIENCE)

    def numbers(self) -> dict[str, int]:
        return {"zxid": self.client.set_async("/", b"").get(timeout=PATIENCE).mzxid}

    def hold(self, seconds: int) -> None:
        self.holder = self.connect(seconds)
        self.held = patiently(lambda: self.holder.create("/held", ephemeral=True, sequence=True))

    def renew(self) -> None:
        assert patiently(lambda: self.holder.exists(self.held))

    def expect_aborted(self) -> None:
        poll(lambda: not patiently(lambda: self.stat(self.held)), PATIENCE, "no znode")
