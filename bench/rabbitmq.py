"""RabbitMQ as a peer: one node, or a cluster, on free loopback ports.

    with Rabbit(3) as rabbit:
        host, port = rabbit.addresses()[0]      # the user is guest, with the password guest

RABBITMQ_PREFIX may name a directory with bin/rabbitmq-server, bin/rabbitmqctl and bin/epmd.
Otherwise micromamba installs RabbitMQ from conda-forge into build/rabbitmq, once.
"""
import os
import pathlib
import secrets
import shutil
import socket
import subprocess

from conda import BUILD, installed_prefix
from processes import free_port_base, wait_until
from systems import System

PACKAGE = "rabbitmq-server=4.2"
START_SECONDS_MAX = 300


def greets(port: int) -> bool:
    with socket.create_connection(("127.0.0.1", port), 5) as link:
        link.sendall(b"AMQP\0\0\x09\x01")
        return link.recv(1) == b"\x01"


class Rabbit(System):
    """All settings but addresses and paths are RabbitMQ's defaults. `directory` must not exist yet,
    and lies under build/ by default. With the plugin rabbitmq_management, each node serves HTTP
    at its entry of `http_ports`."""

    protocol = "amqp"

    def __init__(
        self, nodes: int = 1, directory: str | None = None, plugins: tuple[str, ...] = ()
    ) -> None:
        self.plugins = plugins
        self.prefix = installed_prefix("rabbitmq", PACKAGE, "rabbitmq-server")
        super().__init__(os.path.abspath(directory or BUILD / f"rabbit-{secrets.token_hex(4)}"))
        self.name = f"rabbitmq {nodes}"
        self.names = [f"rabbit{i}@localhost" for i in range(nodes)]
        base = free_port_base(3 * nodes + 2)
        self.ports = [base + i for i in range(nodes)]
        self.peer_ports = [base + nodes + i for i in range(nodes)]
        self.http_ports = [base + 2 * nodes + 2 + i for i in range(nodes)]
        self.control_port, self.epmd_port = base + 2 * nodes, base + 2 * nodes + 1

    def __enter__(self) -> "Rabbit":
        try:
            self.start()
        except BaseException:
            self.stop()
            raise
        return self

    def __exit__(self, *_: object) -> None:
        self.stop()
        shutil.rmtree(self.directory, ignore_errors=True)

    def addresses(self) -> list[tuple[str, int]]:
        return [("127.0.0.1", port) for port in self.ports]

    def command(self, program: str, **variables: object) -> list[str]:
        variables |= {
            "PATH": f"{self.prefix}/bin:{os.environ['PATH']}",
            "HOME": self.directory,  # Erlang's cookie lies there
            "LC_ALL": "C.UTF-8",
            "ERL_EPMD_ADDRESS": "127.0.0.1",
            "ERL_EPMD_PORT": self.epmd_port,
            "ERL_AFLAGS": "-start_epmd false -kernel inet_dist_use_interface {127,0,0,1}",
        }
        return ["env", *(f"{name}={value}" for name, value in variables.items()), program]

    def control(self, *words: str) -> str:
        """Runs rabbitmqctl against the first node, and returns what it has printed."""
        port = self.control_port
        command = self.command(
            "rabbitmqctl", RABBITMQ_CTL_DIST_PORT_MIN=port, RABBITMQ_CTL_DIST_PORT_MAX=port
        )
        done = subprocess.run(
            [*command, "--quiet", "--node", self.names[0], *words],
            capture_output=True,
            text=True,
            timeout=START_SECONDS_MAX,
            check=False,
        )
        if done.returncode != 0:
            raise RuntimeError(f"rabbitmqctl {words[0]}: {done.stderr.strip()[-300:]}")
        return done.stdout

    def launch_node(self, index: int) -> None:
        home = pathlib.Path(self.directory, f"n{index}")
        home.mkdir()
        settings = [f"listeners.tcp.1 = 127.0.0.1:{self.ports[index]}"]
        if "rabbitmq_management" in self.plugins:
            settings.append("management.tcp.ip = 127.0.0.1")
            settings.append(f"management.tcp.port = {self.http_ports[index]}")
        (home / "plugins").write_text(f"[{','.join(self.plugins)}].\n")
        if len(self.names) > 1:
            settings.append("cluster_formation.peer_discovery_backend = classic_config")
            settings.append(f"cluster_formation.discovery_retry_limit = {START_SECONDS_MAX}")
            for i, name in enumerate(self.names):
                settings.append(f"cluster_formation.classic_config.nodes.{i + 1} = {name}")
        (home / "rabbitmq.conf").write_text("\n".join(settings) + "\n")
        command = self.command(
            "rabbitmq-server",
            RABBITMQ_NODENAME=self.names[index],
            RABBITMQ_DIST_PORT=self.peer_ports[index],
            RABBITMQ_CONFIG_FILE=home / "rabbitmq.conf",
            RABBITMQ_MNESIA_BASE=home / "data",
            RABBITMQ_ENABLED_PLUGINS_FILE=home / "plugins",
            RABBITMQ_LOG_BASE=home,
            ERL_CRASH_DUMP=home / "crash.dump",
        )
        self.processes.start(f"rabbit{index}", command)

    def launch(self) -> None:
        cookie = pathlib.Path(self.directory, ".erlang.cookie")
        cookie.write_text(secrets.token_hex(16))
        cookie.chmod(0o400)
        self.processes.start("epmd", self.command("epmd"))
        for index in range(len(self.names)):
            self.launch_node(index)

    def ready(self) -> bool:
        if any(child.poll() is not None for child in self.processes.children):
            raise RuntimeError(f"a process of RabbitMQ has ended; see the logs in {self.directory}")
        return all(map(greets, self.ports))

    def start(self) -> None:
        self.launch()
        wait_until(f"{self.name} ready", self.ready, START_SECONDS_MAX)
        if len(self.names) > 1:
            self.control("await_online_nodes", str(len(self.names)))
