"""The rows `objects`: large objects through one S3 port, beside three nodes of Garage."""
import contextlib
import http.client
import os
import subprocess
import time
from collections.abc import Callable, Iterator
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

from _usage import MIB
from botocore.auth import SigV4Auth
from botocore.awsrequest import AWSRequest
from botocore.credentials import Credentials
from bulk import PATIENCE, WRITES_AIM, Meter
from conda import installed_prefix
from measuring import Bench
from processes import free_port_base, wait_until
from sizes import Figures
from systems import System

NODES = 3
OBJECT_MIB = 64
CLIENTS = 4
REGION = "us-east-1"
KEY_ID, SECRET = "GK" + 24 * "0", 64 * "0"  # made up, in the form that Garage demands
STAMP_BYTES = 16

GARAGE_SETTINGS = """metadata_dir = "{directory}/meta"
data_dir = "{directory}/data"
replication_factor = {nodes}
metadata_fsync = true
data_fsync = true
compression_level = "none"
rpc_bind_addr = "127.0.0.1:{rpc_port}"
rpc_public_addr = "127.0.0.1:{rpc_port}"
rpc_secret = "{secret}"

[s3_api]
api_bind_addr = "127.0.0.1:{s3_port}"
s3_region = "{region}"
"""


def stamped(content: bytes) -> Iterator[bytes | memoryview]:
    """Each MiB gets a new beginning, because Garage stores equal blocks only once."""
    for at in range(0, len(content), MIB):
        yield os.urandom(STAMP_BYTES)
        yield memoryview(content)[at + STAMP_BYTES : at + MIB]


def succeeds(port: int, method: str, path: str, content: bytes = b"") -> bool:
    """Signs the headers, and not the payload. Reads the response to its end, and discards it."""
    headers = {"Content-Length": str(len(content)), "X-Amz-Content-SHA256": "UNSIGNED-PAYLOAD"}
    request = AWSRequest(method, f"http://127.0.0.1:{port}{path}", headers)
    SigV4Auth(Credentials(KEY_ID, SECRET), "s3", REGION).add_auth(request)
    with contextlib.closing(http.client.HTTPConnection("127.0.0.1", port, PATIENCE)) as link:
        link.request(method, path, stamped(content), dict(request.headers))
        response, buffer, count = link.getresponse(), bytearray(MIB), 0
        while received := response.readinto(buffer):
            count += received
        return response.status < 300 and (method != "GET" or count == OBJECT_MIB * MIB)


class Garage(System):
    """Three nodes with three copies, which sync data and metadata, and do not compress."""

    name = "garage 3"

    def __init__(self, directory: str) -> None:
        super().__init__(directory)
        self.program = str(installed_prefix("garage", "garage=2.2", "garage") / "bin" / "garage")
        self.base = free_port_base(2 * NODES)  # the S3 ports, and then those between the nodes

    def command(self, index: int, *words: str) -> list[str]:
        """The environment is empty, since its variables would override the settings."""
        settings = f"{self.directory}/{index}.toml"
        return ["env", "-i", "RUST_LOG=warn", self.program, "-c", settings, *words]

    def order(self, index: int, *words: str) -> str:
        command = self.command(index, *words)
        done = subprocess.run(command, capture_output=True, text=True, timeout=60, check=False)
        if done.returncode != 0:
            raise OSError(f"garage {' '.join(words)}: {done.stderr.strip()}")
        return done.stdout.strip()

    def launch(self) -> None:
        for index in range(NODES):
            settings = GARAGE_SETTINGS.format(
                directory=f"{self.directory}/{index}",
                nodes=NODES,
                s3_port=self.base + index,
                rpc_port=self.base + NODES + index,
                secret=SECRET,
                region=REGION,
            )
            Path(self.directory, f"{index}.toml").write_text(settings)
            self.processes.start(f"garage{index}", self.command(index, "server"))
        for index in range(NODES):
            wait_until("a node of Garage", lambda: self.order(index, "status"), PATIENCE)
            node = self.order(index, "node", "id", "--quiet")
            for earlier in range(index):
                self.order(earlier, "node", "connect", node)
            self.order(0, "layout", "assign", "-z", f"z{index}", "-c", "1T", node.partition("@")[0])
        self.order(0, "layout", "apply", "--version", "1")

    def ready(self) -> bool:
        if KEY_ID not in self.order(0, "key", "list"):
            self.order(0, "key", "import", "--yes", KEY_ID, SECRET)
        return bool(self.order(0, "key", "allow", "--create-bucket", KEY_ID))


def transfer(bench: Bench, system: System, port: int) -> Figures:
    """Starts the system, writes `--mib`, reads it, and deletes the system with its data."""
    content = os.urandom(OBJECT_MIB * MIB)
    paths = [f"/bench/{number}" for number in range(max(1, bench.options.mib // OBJECT_MIB))]
    mib = len(paths) * OBJECT_MIB

    def timed(name: str, request: Callable[[str], bool]) -> Figures:
        os.sync()
        meter, begin = Meter(system.pids()), time.monotonic()
        with ThreadPoolExecutor(CLIENTS) as pool:
            try:
                if not all(pool.map(request, paths)):
                    raise OSError("the answer is an error, or too short")
            except OSError as error:
                raise RuntimeError(f"{system.name}: a request of '{name}': {error}") from error
        rate = mib / (time.monotonic() - begin)
        meter.await_quiet()
        costs = meter.costs(mib, NODES)
        return {name: rate} | {f"{name}_{cost}": value for cost, value in costs.items()}

    with bench.running(system):
        first = content[: 16 * MIB]  # enough chunks to create their groups
        wait_until("a bucket", lambda: succeeds(port, "PUT", "/bench"), PATIENCE)
        wait_until("an object", lambda: succeeds(port, "PUT", "/bench/first", first), PATIENCE)
        figures = timed("written", lambda path: succeeds(port, "PUT", path, content))
        figures |= timed("read", lambda path: succeeds(port, "GET", path))
    bench.raw.append(dict(figures, system=system.name, mode="objects"))
    return figures


def objects(bench: Bench) -> None:
    def of_asterias() -> Figures:
        cluster, port = bench.asterias(NODES), free_port_base(NODES)
        cluster.command += f" --s3-port {port}"
        return transfer(bench, cluster, port)

    def of_garage() -> Figures:
        garage = bench.make(Garage)
        return transfer(bench, garage, garage.base)

    a, b = bench.alternate(of_asterias, of_garage)
    for name in ("written", "read"):
        bench.table.compare(f"MiB/s {name} over S3 in objects of {OBJECT_MIB} MiB", a, b, name)
        bench.table.compare("  CPU ms for each MiB on a node", a, b, f"{name}_cpu_ms", "{:.1f}")
        if name == "written":
            what = f"  writes of each byte on a node (aim {WRITES_AIM})"
            bench.table.compare(what, a, b, "written_writes", "{:.2f}")
