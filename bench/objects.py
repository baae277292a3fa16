"""The rows `objects`: large objects through one S3 port, beside SeaweedFS with three copies."""
import contextlib
import http.client
import os
import time
import uuid
from collections.abc import Callable
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

from conda import installed_prefix
from measuring import Bench
from processes import cpu_seconds, free_port_base, wait_until
from sizes import Figures
from systems import System

MIB = 2**20
OBJECT_MIB = 64
OBJECTS = 4
CLIENTS = 4
PATIENCE = 120


def succeeds(port: int, method: str, path: str, body: bytes | None = None) -> bool:
    """Reads the response to its end, and keeps none of it."""
    with contextlib.closing(http.client.HTTPConnection("127.0.0.1", port, PATIENCE)) as link:
        link.request(method, path, body)
        response, buffer, count = link.getresponse(), bytearray(MIB), 0
        while received := response.readinto(buffer):
            count += received
        return response.status < 300 and (method != "GET" or count == OBJECT_MIB * MIB)


class SeaweedFs(System):
    """A master, three volume servers, a filer and an S3 server. By default they do not sync."""

    name = "seaweedfs 3"

    def __init__(self, directory: str) -> None:
        super().__init__(directory)
        self.program = str(installed_prefix("seaweedfs", "seaweedfs", "weed") / "bin" / "weed")
        self.base = free_port_base(12)
        self.s3_port = self.base + 10

    def serve(self, index: int, role: str, data_option: str, *more: str) -> None:
        data, port = os.path.join(self.directory, str(index)), self.base + 2 * index
        os.makedirs(data)
        command = [self.program, f"-logdir={data}", role, "-ip=127.0.0.1", f"-port={port}"]
        command += [f"-port.grpc={port + 1}", f"{data_option}={data}", *more]
        self.processes.start(f"{role}{index}", command)

    def launch(self) -> None:
        alone = ["-peers=none", "-telemetry=false", "-volumeSizeLimitMB=1024"]
        self.serve(0, "master", "-mdir", "-defaultReplication=002", *alone)
        master = f"-master=127.0.0.1:{self.base}.{self.base + 1}"
        for index in (1, 2, 3):
            self.serve(index, "volume", "-dir", master, "-max=32")
        self.serve(4, "filer", "-defaultStoreDir", master, f"-localSocket={self.directory}/filer")
        # The S3 server inside the filer does not start if the filer has a gRPC port of our choice.
        # It would take keys from the environment.
        users = Path(self.directory, "users.json")
        users.write_text('{"identities": [{"name": "anonymous", "actions": ["Admin"]}]}')
        door = ["env", "-i", self.program, f"-logdir={self.directory}", "s3", "-ip.bind=127.0.0.1"]
        door += [f"-config={users}"]
        door += [f"-port={self.s3_port}", f"-port.grpc={self.s3_port + 1}", "-port.iceberg=0"]
        door += [f"-filer=127.0.0.1:{self.base + 8}.{self.base + 9}"]
        self.processes.start("s3", [*door, f"-localSocket={self.directory}/s3"])

    def ready(self) -> bool:
        succeeds(self.s3_port, "PUT", "/bench")
        return succeeds(self.s3_port, "PUT", "/bench/ready", bytes(MIB))


def transfer(system: System, port: int, content: bytes) -> Figures:
    paths = [f"/bench/{uuid.uuid4().hex}" for _ in range(OBJECTS)]

    def timed(name: str, request: Callable[[str], bool]) -> Figures:
        os.sync()
        begin, cpu = time.monotonic(), cpu_seconds(system.pids())
        with ThreadPoolExecutor(CLIENTS) as pool:
            try:
                if not all(pool.map(request, paths)):
                    raise OSError("the answer is an error, or too short")
            except OSError as error:
                raise RuntimeError(f"{system.name}: a request of '{name}': {error}") from error
        mib, seconds = OBJECTS * OBJECT_MIB, time.monotonic() - begin
        return {name: mib / seconds, name + "_cpu": (cpu_seconds(system.pids()) - cpu) * 1000 / mib}

    figures = timed("written", lambda path: succeeds(port, "PUT", path, content))
    return figures | timed("read", lambda path: succeeds(port, "GET", path))


def objects(bench: Bench) -> None:
    ours, peer = bench.asterias(3), bench.make(SeaweedFs)
    port, content = free_port_base(ours.nodes), os.urandom(OBJECT_MIB * MIB)
    ours.command += f" --s3-port {port}"
    with bench.running(peer, ours):
        wait_until("a bucket", lambda: succeeds(port, "PUT", "/bench"), PATIENCE)
        wait_until("chunks", lambda: succeeds(port, "PUT", "/bench/a", bytes(16 * MIB)), PATIENCE)
        a, b = bench.alternate(
            lambda: transfer(ours, port, content), lambda: transfer(peer, peer.s3_port, content)
        )
        for name in ("written", "read"):
            bench.table.compare(f"MiB/s {name} over S3 in objects of {OBJECT_MIB} MiB", a, b, name)
            bench.table.compare("  CPU ms for each MiB", a, b, name + "_cpu", "{:.1f}")
