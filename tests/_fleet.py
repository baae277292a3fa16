"""Many devices with users of their own: their files, and their return at the same moment."""
import base64
import collections
import hashlib
import os

from _mqtt import Wire, hello
from _tap import PATIENCE


def secret_of(number):
    return f"secret-{number}"


def mosquitto_hash(password, iterations=101):
    salt = os.urandom(12)
    key = hashlib.pbkdf2_hmac("sha512", password.encode(), salt, iterations)
    return f"$7${iterations}${base64.b64encode(salt).decode()}${base64.b64encode(key).decode()}"


def write_passwords(path, count, hash_of=mosquitto_hash):
    """Writes a password file of Mosquitto, with the users dev0, dev1 and so on."""
    path.write_text("".join(f"dev{n}:{hash_of(secret_of(n))}\n" for n in range(count)))
    return path


def log_in_together(address, numbers, seconds=PATIENCE):
    """Sends all CONNECTs before it reads an answer. Counts the return codes, with None for none."""
    devices = []
    for number in numbers:
        devices.append(Wire(address))
        devices[-1].socket.settimeout(seconds)
        devices[-1].send(hello(f"dev{number}", 4, login=(f"dev{number}", secret_of(number))))
    codes = collections.Counter(answer and answer[2][1] for answer in map(Wire.read, devices))
    for device in devices:
        device.close()
    return codes
