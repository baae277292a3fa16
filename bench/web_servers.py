"""nginx and HAProxy with one thread each, and wrk. They read no configuration of the machine."""
import json
import pathlib
import subprocess
import urllib.request

from processes import free_port_base
from systems import System

BODY_BYTES = {"/": 256, "/large": 65_536}
REPORT = pathlib.Path(__file__).with_name("wrk_report.lua")

NGINX = """
daemon off; master_process off; worker_rlimit_nofile 16384; pid nginx.pid; error_log stderr;
events {{ worker_connections 8192; }}
http {{
  access_log off; keepalive_requests 1000000000; keepalive_timeout 600s;
  client_body_temp_path t; proxy_temp_path t; fastcgi_temp_path t; uwsgi_temp_path t;
  scgi_temp_path t;
  {upstream}
  server {{ listen 127.0.0.1:{port} backlog=4096; {places} }}
}}
"""
FILES = """root .; sendfile on; tcp_nopush on; open_file_cache max=10;
  location = / { return 200 "%s"; }"""
PASS = """location / { proxy_pass http://backend; proxy_http_version 1.1;
  proxy_set_header Connection ""; proxy_set_header X-Forwarded-For $remote_addr;
  proxy_buffer_size 64k; proxy_buffers 4 64k; }"""
HAPROXY = """
global
  nbthread 1
  maxconn 4096
defaults
  mode http
  option forwardfor
  http-reuse always
  timeout connect 1s
  timeout client 60s
  timeout server 60s
listen proxy
  bind 127.0.0.1:{port}
  server one 127.0.0.1:{backend}
"""


def get(port: int, path: str = "/") -> bytes:
    direct = urllib.request.build_opener(urllib.request.ProxyHandler({}))
    with direct.open(f"http://127.0.0.1:{port}{path}", timeout=10) as response:
        return bytes(response.read())


class WebServer(System):
    def ready(self) -> bool:
        return len(get(self.ports[0])) == BODY_BYTES["/"]


class Nginx(WebServer):
    """A proxy for the port `backend`. Without one, it serves the files of its directory."""

    name = "nginx"

    def __init__(self, directory: str, backend: int = 0) -> None:
        super().__init__(directory)
        self.backend = backend

    def launch(self) -> None:
        self.ports, home = [free_port_base(1)], pathlib.Path(self.directory).resolve()
        (home / "large").write_bytes(bytes(BODY_BYTES["/large"]))
        upstream = f"upstream backend {{ server 127.0.0.1:{self.backend}; keepalive 256;"
        upstream += " keepalive_requests 1000000000; }"
        text = NGINX.format(
            port=self.ports[0],
            upstream=upstream if self.backend else "",
            places=PASS if self.backend else FILES % ("v" * BODY_BYTES["/"]),
        )
        (home / "nginx.conf").write_text(text)
        command = ["/usr/sbin/nginx", "-e", "stderr", "-p", f"{home}/", "-c", "nginx.conf"]
        self.processes.start("nginx", command)


class Haproxy(WebServer):
    name = "HAProxy"

    def __init__(self, directory: str, backend: int) -> None:
        super().__init__(directory)
        self.backend = backend

    def launch(self) -> None:
        self.ports, path = [free_port_base(1)], pathlib.Path(self.directory, "haproxy.cfg")
        path.write_text(HAPROXY.format(port=self.ports[0], backend=self.backend))
        self.processes.start("haproxy", ["/usr/sbin/haproxy", "-db", "-f", str(path)])


def wrk(port: int, path: str, clients: int, seconds: float) -> dict[str, float]:
    """`broken` counts requests without a whole response, and `refused` the statuses from 400 on."""
    command = ["wrk", "-t1", f"-c{clients}", f"-d{max(1, round(seconds))}", "--timeout", "10s"]
    command += ["-s", str(REPORT), f"http://127.0.0.1:{port}{path}"]
    done = subprocess.run(command, capture_output=True, text=True, timeout=seconds + 60, check=True)
    return dict(json.loads(done.stdout.splitlines()[-1]))
