"""The rows `objects`: large and small objects through one S3 port, beside three nodes of MinIO."""
import contextlib
import functools
import http.client
import os
import signal
import subprocess
import time
from collections.abc import Callable
from concurrent.futures import ThreadPoolExecutor

from _usage import MIB, peak_memory_bytes
from botocore.auth import S3SigV4QueryAuth, SigV4Auth
from botocore.awsrequest import AWSRequest
from botocore.credentials import Credentials
from bulk import PATIENCE, Meter
from conda import installed_prefix
from http_port import run_wrk
from measuring import Bench
from processes import free_port_base, listener, wait_until
from sizes import Figures
from systems import System

HOST = "127.0.0.1"
NODES = 3
OBJECT_MIB = 64
CLIENTS = 4
REGION = "us-east-1"
KEY_ID, SECRET = "bench", 40 * "0"
SMALL_BYTES, SMALL_OBJECTS, SMALL_CLIENTS = 4096, 2000, 32


def succeeds(port: int, method: str, path: str, content: bytes = b"", bytes_min: int = 0) -> bool:
    """Signs the headers, and not the payload. Reads the response to its end, and discards it."""
    headers = {"Content-Length": str(len(content)), "X-Amz-Content-SHA256": "UNSIGNED-PAYLOAD"}
    request = AWSRequest(method, f"http://{HOST}:{port}{path}", headers)
    SigV4Auth(Credentials(KEY_ID, SECRET), "s3", REGION).add_auth(request)
    with contextlib.closing(http.client.HTTPConnection(HOST, port, PATIENCE)) as link:
        link.request(method, path, content, dict(request.headers))
        response, buffer, count = link.getresponse(), bytearray(MIB), 0
        if response.status >= 300:
            raise OSError(f"{method} {path} got the status {response.status}: {response.read()!r}")
        while received := response.readinto(buffer):
            count += received
        return count >= bytes_min


class Minio(System):
    """Three nodes with one drive each. An object has two parts of data and one of parity."""

    name = "minio 3"

    def __init__(self, directory: str) -> None:
        super().__init__(directory)
        prefix = installed_prefix("minio", "minio-server minio-client", "minio")
        self.program = str(prefix / "bin" / "minio")
        self.base = free_port_base(NODES)

    def launch(self) -> None:
        # The environment is otherwise empty. MINIO_CI_CD permits drives on the system's disk.
        command = ["env", "-i", f"HOME={self.directory}", "MINIO_CI_CD=1", "MINIO_UPDATE=off"]
        command += [f"MINIO_ROOT_USER={KEY_ID}", f"MINIO_ROOT_PASSWORD={SECRET}"]
        command += ["MINIO_BROWSER=off", self.program, "server", "--quiet"]
        # In a container, MinIO refuses loopback addresses for its nodes (see the README).
        host = os.environ.get("MINIO_ADDRESS", HOST)
        drives = [f"http://{host}:{self.base + i}{self.directory}/{i}" for i in range(NODES)]
        for index in range(NODES):
            address = f"{HOST if host == HOST else ''}:{self.base + index}"
            self.processes.start(f"minio{index}", [*command, "--address", address, *drives])

    def ready(self) -> bool:
        """A node answers before it has reached the other drives, and then fails large writes."""
        if not all(succeeds(self.base + index, "GET", "/") for index in range(NODES)):
            return False
        with contextlib.suppress(OSError):  # an earlier call may have created it
            succeeds(self.base, "PUT", "/ready")
        path = f"/ready/{time.monotonic_ns()}"
        succeeds(self.base, "PUT", path, bytes(16 * MIB))
        return all(os.path.exists(f"{self.directory}/{index}{path}") for index in range(NODES))


def small_objects(bench: Bench, system: System, port: int, method: str) -> Figures:
    """wrk sends presigned requests for random ones of the small objects."""

    def line(number: int) -> str:
        request = AWSRequest(method, f"http://{HOST}:{port}/bench/small/{number}")
        S3SigV4QueryAuth(Credentials(KEY_ID, SECRET), "s3", REGION).add_auth(request)
        body = os.urandom(SMALL_BYTES // 2).hex() if method == "PUT" else ""
        return f"{method}\t{request.url.partition(str(port))[2]}\t{body}\n"

    figures = run_wrk(bench, system, port, SMALL_CLIENTS, map(line, range(SMALL_OBJECTS)))
    return {method: figures["per_second"], f"{method}_cpu_us": figures["cpu_us"]}


def evict(directory: str) -> None:
    """Drops the files from the page cache, so that both systems read from the disk."""
    os.sync()
    for folder, _, names in os.walk(directory):
        for name in names:
            with contextlib.suppress(OSError), open(os.path.join(folder, name), "rb") as file:
                os.posix_fadvise(file.fileno(), 0, 0, os.POSIX_FADV_DONTNEED)


def transfer(bench: Bench, system: System, port: int, code: str = "") -> Figures:
    """Starts the system, writes `--mib`, reads it, and deletes the system with its data."""
    content = os.urandom(OBJECT_MIB * MIB)
    paths = [f"/bench/{number}" for number in range(max(1, bench.options.mib // OBJECT_MIB))]
    mib = len(paths) * OBJECT_MIB

    def read(path: str) -> bool:
        return succeeds(port, "GET", path, b"", len(content))

    def timed(name: str, request: Callable[[str], bool]) -> Figures:
        evict(system.directory)
        meter, begin = Meter(system.pids()), time.monotonic()
        with ThreadPoolExecutor(CLIENTS) as pool:
            try:
                if not all(pool.map(request, paths)):
                    raise OSError("the answer is too short")
            except OSError as error:
                raise RuntimeError(f"{system.name}: a request of '{name}': {error}") from error
        rate = mib / (time.monotonic() - begin)
        meter.await_quiet()
        costs = meter.costs(mib, NODES)
        return {name: rate} | {f"{name}_{cost}": value for cost, value in costs.items()}

    with bench.running(system):
        first = content[: 16 * MIB]  # enough chunks to create their groups
        wait_until("a bucket", lambda: succeeds(port, "PUT", "/bench"), PATIENCE)
        if code:
            command = [bench.options.program, "storage", "set", "bench", code]
            command += ["--node", f"{HOST}:{system.ports[0]}"]
            subprocess.run(command, check=True, capture_output=True, timeout=PATIENCE)
        wait_until("an object", lambda: succeeds(port, "PUT", "/bench/first", first), PATIENCE)
        figures = timed("written", lambda path: succeeds(port, "PUT", path, content))
        figures |= timed("read", read)
        figures["peak_mib"] = max(map(peak_memory_bytes, system.pids())) / MIB
        for number in range(SMALL_OBJECTS):
            succeeds(port, "PUT", f"/bench/small/{number}", content[:SMALL_BYTES])
        # wrk ends with uploads under way. After that, MinIO refuses some of the reads.
        for method in ("GET", "PUT"):
            figures |= small_objects(bench, system, port, method)
        victim = listener(port + NODES - 1, system.pids())
        os.kill(victim, signal.SIGKILL)
        if not isinstance(system, Minio):  # `asterias dev` reaps it, which must not disturb a Meter
            wait_until("the end of a node", lambda: victim not in system.pids(), PATIENCE)
        wait_until("a read without a node", lambda: read(paths[0]), PATIENCE)
        figures |= timed("degraded", read)
    bench.raw.append(dict(figures, system=system.name, mode="objects", code=code))
    return figures


def objects(bench: Bench) -> None:
    def of_asterias(code: str = "") -> Figures:
        cluster, port = bench.asterias(NODES), free_port_base(NODES)
        cluster.command += f" --s3-port {port}"
        return transfer(bench, cluster, port, code)

    def of_minio(attempts: int = 3) -> Figures:
        """A MinIO that has just started sometimes refuses a whole upload as incomplete."""
        minio = bench.make(Minio)
        try:
            return transfer(bench, minio, minio.base)
        except RuntimeError as error:
            if attempts == 1 or "IncompleteBody" not in str(error):
                raise
        return of_minio(attempts - 1)

    a, b, coded = bench.alternate(of_asterias, of_minio, functools.partial(of_asterias, "2+1"))
    row = bench.table.compare
    for form, own in ("three copies", a), ("code 2+1", coded):
        row(f"MiB/s written over S3 in objects of {OBJECT_MIB} MiB, {form}", own, b, "written")
        row("  CPU ms for each MiB on a node", own, b, "written_cpu_ms", "{:.1f}")
        row("  writes of each byte on a node", own, b, "written_writes", "{:.2f}")
        row(f"MiB/s read over S3, {form}", own, b, "read")
        row("  CPU ms for each MiB on a node", own, b, "read_cpu_ms", "{:.1f}")
        row("  MiB/s with a node down", own, b, "degraded")
        row("  highest MiB of memory of a node", own, b, "peak_mib")
    for method in ("PUT", "GET"):
        what = f"{method}/s over S3 of {SMALL_BYTES // 1024} KiB, {SMALL_CLIENTS} clients"
        bench.table.compare(what, a, b, method)
        bench.table.compare("  CPU us each", a, b, f"{method}_cpu_us")
