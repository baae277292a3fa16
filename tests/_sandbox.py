"""Linux namespaces for a test. Its processes, mounts and network interfaces end with it.

`Network` gives each node an interface on a bridge, and cuts or slows the links between them. A
packet filter drops the packets, so the kernel needs no netem. `Volume` is a small file system.
"""
import contextlib
import fcntl
import os
import signal
import struct
import subprocess
import sys
import threading

from _tap import PATIENCE

MARK = "TEST_SANDBOX"
NET = "10.77.0."
GATEWAY = NET + "254"
MIB = 1024 * 1024


class Unavailable(Exception):
    """This machine lacks a program or a permission."""


def tell(*command):
    try:
        done = subprocess.run(
            command, capture_output=True, text=True, timeout=PATIENCE, check=False
        )
    except OSError as error:  # it is not installed
        raise Unavailable(str(error)) from error
    if done.returncode != 0:
        raise Unavailable(f"{' '.join(command)}: {done.stderr.strip() or done.returncode}")
    return done.stdout


def namespaces():
    """The words before a command that give it namespaces of its own. Raises Unavailable."""
    os.environ["PATH"] += ":/usr/sbin"  # has ip and tc, and only root's PATH lists it
    unshare = ["unshare", "--net", "--mount", "--pid", "--fork", "--kill-child", "--mount-proc"]
    if os.geteuid() != 0:
        unshare += ["--user", "--map-root-user"]
    tell(*unshare, "ip", "link", "set", "lo", "up")
    return unshare


def is_inside():
    return os.environ.get(MARK) == "inside"


def enter():
    """Starts this program again in new namespaces, and returns only there. The first process ends
    with the exit code of the second, or raises Unavailable. Tests use the marker `namespaces`."""
    if not is_inside():
        command = [*namespaces(), sys.executable, *sys.argv]
        environment = dict(os.environ, **{MARK: "inside"})
        inside = subprocess.Popen(command, env=environment)
        signal.signal(signal.SIGINT, signal.SIG_IGN)  # whoever is inside hears it, and tidies up
        raise SystemExit(inside.wait())
    tell("ip", "link", "set", "lo", "up")
    tell("mount", "-t", "tmpfs", "tmpfs", "/run")  # where ip keeps the names of namespaces


class Network:
    """One namespace with the interface `eth0` for each node, and a bridge between them, on which
    this process is GATEWAY. All cuts are silent: packets vanish."""

    def __init__(self, count):
        self.count = count
        self.one_at_a_time = threading.Lock()
        self.lost = {}  # {(from, to): share of the packets that vanish}
        tell("ip", "link", "add", "bridge", "type", "bridge")
        tell("ip", "address", "add", GATEWAY + "/24", "dev", "bridge")
        tell("ip", "link", "set", "bridge", "up")
        for at in range(count):
            self.plug(at)
        self.cut(0, count - 1)  # whether this machine can
        self.heal()

    def plug(self, at):
        tell("ip", "netns", "add", f"n{at}")
        tell(*f"ip link add v{at} type veth peer name eth0 netns n{at}".split())
        tell(*f"ip link set v{at} master bridge up".split())
        self.inside(at, "ip", "address", "add", f"{self.host(at)}/24", "dev", "eth0")
        for device in ("lo", "eth0"):
            self.inside(at, "ip", "link", "set", device, "up")
        self.inside(at, "tc", "qdisc", "add", "dev", "eth0", "ingress")

    @staticmethod
    def host(at):
        return f"{NET}{at + 1}"

    @staticmethod
    def prefix(at):
        """The words before a command that run it in this node's network."""
        return ["nsenter", f"--net=/run/netns/n{at}"]

    def inside(self, at, *command):
        return tell(*self.prefix(at), *command)

    def lose(self, sender, receiver, share, above_bytes=0, to_port=0):
        """Drops this share, from 0 to 1, of the packets from `sender` to `receiver`. The options
        spare the small packets, and those to other ports."""
        where = ["dev", "eth0", "parent", "ffff:", "prio", str(sender + 1)]
        with self.one_at_a_time:
            if self.lost.get((sender, receiver), 0) == share:
                return
            if self.lost.pop((sender, receiver), 0):
                self.inside(receiver, "tc", "filter", "del", *where)
            if share:
                program = drop_program(sender, share, above_bytes, to_port)
                kind = ["protocol", "ip", "bpf", "da", "bytecode", program]
                self.inside(receiver, "tc", "filter", "add", *where, *kind)
                self.lost[(sender, receiver)] = share

    def cut(self, one, other, share=1):
        self.lose(one, other, share)
        self.lose(other, one, share)

    def dropped(self):
        """The number of dropped packets."""
        total = 0
        for at in range(self.count):
            told = self.inside(at, *"tc -s qdisc show dev eth0 ingress".split())
            total += int(told.partition("(dropped ")[2].partition(",")[0])
        return total

    def unplug(self, at):
        tell("ip", "link", "set", f"v{at}", "down")

    def slow(self, at, kbit):
        """Limits what the node sends to this rate, with up to 256 KiB in the queue."""
        line = f"tbf rate {kbit}kbit burst 16kb limit 256kb"
        self.inside(at, "tc", "qdisc", "replace", "dev", "eth0", "root", *line.split())

    def reset(self, at):
        """Resets the connections between this node and the others."""
        with contextlib.suppress(Unavailable):  # none there
            self.inside(at, "ss", "-K", f"dst {NET}0/24 and not dst {GATEWAY}")

    def heal(self):
        for sender, receiver in list(self.lost):
            self.lose(sender, receiver, 0)
        for at in range(self.count):
            tell("ip", "link", "set", f"v{at}", "up")
            with contextlib.suppress(Unavailable):  # none there
                self.inside(at, "tc", "qdisc", "del", "dev", "eth0", "root")


def drop_program(sender, share, above_bytes, to_port):
    """Classic BPF: IPv4 from `sender` is dropped with this probability."""
    a, b, c, d = map(int, Network.host(sender).split("."))
    address = a << 24 | b << 16 | c << 8 | d
    code = [
        (40, 0, 0, 12),  # half a word at 12: the type of the frame
        (21, 0, 9, 0x0800),
        (32, 0, 0, 26),  # the word at 26: the source
        (21, 0, 7, address),
        (128, 0, 0, 0),  # the length
        (37, 0, 5, above_bytes),
        (40, 0, 0, 36),  # half a word at 36: the port of the receiver
        (21, 0, 3 if to_port else 0, to_port),
        (32, 0, 0, 0xFFFFF000 + 56),  # a random word
        (37, 1, 0, int(share * (1 << 32)) - 1),
        (6, 0, 0, 2),  # drop
        (6, 0, 0, 0xFFFFFFFF),  # ask the next filter
    ]
    return f"{len(code)}," + ",".join(" ".join(map(str, line)) for line in code)


class Volume:
    """A file system of so many MiB, in a file where loop devices work, else in memory."""

    def __init__(self, path, mib):
        self.path = path
        self.ballast = os.path.join(path, "ballast")
        os.makedirs(path)
        try:
            image = path + ".image"
            with open(image, "wb") as file:
                file.truncate(mib * MIB)
            tell("mkfs.ext4", "-q", "-F", "-m", "0", image)
            tell("mount", "-o", "loop", image, path)
            self.kind = "ext4"
        except Unavailable:
            tell("mount", "-t", "tmpfs", "-o", f"size={mib}m", "tmpfs", path)
            self.kind = "tmpfs"

    def free(self):
        """Bytes."""
        state = os.statvfs(self.path)
        return state.f_bavail * state.f_frsize

    def fill(self, leave):
        """Takes all but `leave` bytes."""
        with open(self.ballast, "ab") as file:
            more = self.free() - leave
            if more > 0:
                os.posix_fallocate(file.fileno(), file.tell(), more)

    def lose_power(self):
        """From now on, nothing reaches the device. What was not synced is gone after remount()."""
        assert self.kind == "ext4" and os.path.ismount(self.path)
        shutdown, without_flush = 0x8004587D, struct.pack("I", 2)  # EXT4_IOC_SHUTDOWN
        folder = os.open(self.path, os.O_RDONLY)
        fcntl.ioctl(folder, shutdown, without_flush)
        os.close(folder)

    def remount(self):
        tell("umount", self.path)
        tell("mount", "-o", "loop", self.path + ".image", self.path)

    def end(self):
        tell("umount", "--lazy", self.path)  # the programs of a killed node may still be ending

    def clear(self):
        with contextlib.suppress(FileNotFoundError):
            os.unlink(self.ballast)


def put_on_volumes(cluster, mib):
    """Gives each node of a cluster that has not started a Volume, and returns the volumes."""
    volumes = [Volume(node.data, mib) for node in cluster.nodes]
    for node, volume in zip(cluster.nodes, volumes):
        cluster.when_ended.append(volume.end)
        node.log_to = node.log_path()
        node.data += "/data"
    return volumes
