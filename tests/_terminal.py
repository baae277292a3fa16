"""The program on a terminal of its own."""
import os
import pty
import select
import subprocess
import termios
import tty

from _cluster import ASTERIAS
from _tap import PATIENCE, SHORT_PATIENCE


class Terminal:
    """Runs a command on 24 lines of 80 columns. With `raw`, its line ends are not translated."""

    def __init__(self, *words, raw=False):
        self.descriptor, device = pty.openpty()
        termios.tcsetwinsize(device, (24, 80))
        if raw:
            tty.setraw(device)
        self.first_modes, self.output = termios.tcgetattr(device), b""
        line = ["setsid", "--ctty", ASTERIAS, *map(str, words)]
        self.process = subprocess.Popen(line, stdin=device, stdout=device, stderr=device)
        os.close(device)

    def read(self):
        """Adds to `output`. Returns False once the command has closed the terminal."""
        assert select.select([self.descriptor], [], [], PATIENCE)[0], self.output
        try:
            more = os.read(self.descriptor, 65536)
        except OSError:  # EIO
            return False
        self.output += more
        return bool(more)

    def until(self, text, count=1):
        while self.output.count(text.encode()) < count:
            assert self.read(), f"no {text!r} in {self.output!r}"

    def type(self, text):
        os.write(self.descriptor, text.encode())

    def finish(self):
        """Returns the exit code and all output. The command must have restored the terminal."""
        while self.read():
            pass
        assert termios.tcgetattr(self.descriptor) == self.first_modes
        os.close(self.descriptor)
        return self.process.wait(SHORT_PATIENCE), self.output.decode()
