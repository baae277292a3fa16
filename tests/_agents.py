"""Real agents, on loopback or each in a network namespace of its own."""
import json
import pathlib
import socket
import subprocess
from collections.abc import Iterable
from typing import Any

from _cluster import free_ports
from _resp import Resp
from _tap import PATIENCE, poll


class Local(Resp):
    """A connection to the Unix socket of an agent."""

    def __init__(self, path: pathlib.Path) -> None:
        self.socket = socket.socket(socket.AF_UNIX)
        self.socket.settimeout(PATIENCE)
        self.socket.connect(str(path))
        self.unread = b""


class Agent:
    def __init__(self, program: str, data: pathlib.Path, address: str, prefix: list[str]) -> None:
        self.program, self.data, self.address, self.prefix = program, data, address, prefix
        self.name = data.name
        self.flags: list[object] = []
        self.process: subprocess.Popen[bytes]

    def start(self) -> None:
        words = [self.program, "agent", "--json", "--data", self.data, "--name", self.name]
        with open(f"{self.data}.log", "ab") as log:
            self.process = subprocess.Popen(
                [*self.prefix, *map(str, [*words, "--bind", self.address, *self.flags])],
                stdout=subprocess.PIPE,
                stderr=log,
                cwd=self.data.parent,
            )
        assert self.process.stdout
        with self.process.stdout as output:
            assert b'"address"' in output.readline(), self.log()

    def log(self) -> str:
        return pathlib.Path(f"{self.data}.log").read_text(encoding="utf-8")

    def kill(self) -> None:
        self.process.kill()
        self.process.wait()

    def stop(self) -> None:
        self.process.terminate()
        assert self.process.wait(PATIENCE) == 0, self.log()

    def run(self, *words: object, **keywords: Any) -> "subprocess.CompletedProcess[str]":
        command = [self.program, *map(str, words), "--data", str(self.data)]
        keywords = {"capture_output": True, "text": True, "timeout": 300} | keywords
        return subprocess.run(command, check=False, **keywords)

    def json(self, *words: object) -> Any:
        done = self.run(*words, "--json")
        assert done.returncode == 0, done.stdout + done.stderr
        return json.loads(done.stdout)

    def connect(self) -> Local:
        return Local(self.data / "agent.sock")

    def ask(self, *words: object) -> Any:
        with self.connect() as client:
            return json.loads(client.call(*words))

    def names(self, conditions: str = "state=alive") -> set[str]:
        return {member["name"] for member in self.ask("list", conditions)["members"]}

    def metric(self, name: str) -> int:
        return int(self.ask("metrics")["text"].split(f"\nasterias_agent_{name} ")[1].split()[0])

    def traffic(self) -> tuple[int, int]:
        """In a namespace: the bytes that it has sent and received, with all headers."""
        devices = pathlib.Path(f"/proc/{self.process.pid}/net/dev").read_text(encoding="ascii")
        counts = devices.split("eth0:")[1].split()
        return int(counts[8]), int(counts[0])


class Hosts:
    """Namespaces on one bridge. Requires: this process has a network of its own (unshare --net)."""

    def __init__(self) -> None:
        assert not subprocess.check_output(["ip", "route"]), "run this under unshare --net"
        self.holders: dict[str, subprocess.Popen[bytes]] = {}
        self.percent = 0
        self.apart: set[str] = set()
        self.ip([], "link set lo up", "link add hub up type bridge")

    @staticmethod
    def ip(prefix: list[str], *lines: str) -> None:
        subprocess.run([*prefix, "ip", "-batch", "-"], input="\n".join(lines).encode(), check=True)

    def enter(self, host: str) -> list[str]:
        return ["nsenter", "--net", "--target", str(self.holders[host].pid)]

    def add(self) -> str:
        number = len(self.holders) + 1
        host = f"10.77.0.{number}"
        # The namespace ends with its holder, and the holder with this process.
        holder = self.holders[host] = subprocess.Popen(
            ["unshare", "--net", "sh", "-c", "echo; exec cat"],
            stdin=subprocess.PIPE,
            stdout=subprocess.PIPE,
        )
        assert holder.stdout and holder.stdout.readline()
        link = f"link add v{number} type veth peer name eth0 netns {holder.pid}"
        self.ip([], link, f"link set v{number} master hub up")
        address = f"address add {host}/24 dev eth0"
        self.ip(self.enter(host), address, "link set eth0 up", "link set lo up")
        self.filter([host])
        return host

    def filter(self, hosts: Iterable[str]) -> None:
        for host in hosts:
            beyond = set(self.holders) - self.apart if host in self.apart else self.apart
            rules = f"ip saddr {{ {', '.join(beyond)} }} drop;" if beyond else ""
            if self.percent:
                rules += f"iif eth0 numgen random mod 100 < {self.percent} drop;"
            chain = f"chain arrivals {{ type filter hook input priority 0; {rules} }}"
            script = f"flush ruleset\ntable ip faults {{\n{chain}\n}}\n"
            subprocess.run([*self.enter(host), "nft", "-f", "-"], input=script.encode(), check=True)

    def lose(self, percent: int) -> None:
        self.percent = percent
        self.filter(self.holders)

    def cut(self, agents: Iterable[Agent]) -> None:
        self.apart = {agent.address.split(":")[0] for agent in agents}
        self.filter(self.holders)

    def heal(self) -> None:
        self.cut([])


class Agents:
    """Ends its agents at the end of a `with` block. One that has ended by itself is a failure."""

    def __init__(self, program: object, folder: object, hosts: Hosts | None = None) -> None:
        self.program = str(pathlib.Path(str(program)).absolute())
        self.folder, self.hosts = pathlib.Path(str(folder)), hosts
        self.all: list[Agent] = []
        self.key_file = self.folder / "agents.key"
        self.key_file.write_text(self.new_key())

    def __enter__(self) -> "Agents":
        return self

    def __exit__(self, *_: object) -> None:
        ended = [agent.log() for agent in self.running() if agent.process.poll() is not None]
        for agent in self.running():
            agent.kill()
        assert not ended, ended

    def new_key(self) -> str:
        return subprocess.check_output([self.program, "peers", "key", "new"], text=True)

    def running(self) -> list[Agent]:
        return [agent for agent in self.all if agent.process.returncode is None]

    def add(self, *flags: object) -> Agent:
        """An agent with only these flags."""
        data = self.folder / f"a{len(self.all)}"
        if self.hosts:
            host = self.hosts.add()
            agent = Agent(self.program, data, f"{host}:7500", self.hosts.enter(host))
        else:
            agent = Agent(self.program, data, f"127.0.0.1:{free_ports(1)[0]}", [])
        agent.flags = list(flags)
        self.all.append(agent)
        agent.start()
        return agent

    def start(self, count: int, *flags: object) -> list[Agent]:
        """Returns the new agents once all running ones know each other."""
        for _ in range(count):
            join = ["--join", self.running()[0].address] if self.running() else []
            self.add("--key-file", self.key_file, *join, *flags)
        self.wait_joined()
        return self.all[-count:]

    def wait_joined(self) -> None:
        names = {agent.name for agent in self.running()}
        for agent in self.running():
            poll(lambda one=agent: one.names() >= names, PATIENCE, f"{agent.name} knows all")
