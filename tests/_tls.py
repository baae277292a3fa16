"""Certificates, and a node and a client that use TLS."""
import ssl

from _cluster import HOST, Cluster, run
from _resp import Resp
from _tap import SHORT_PATIENCE


def openssl(*words):
    return run(*words, program="openssl", input="", code=0).stdout


def certificate(name, subject, signer=None, days=90, valid_for=f"IP:{HOST}"):
    """Writes NAME.crt and NAME.key. Without a signer, the certificate is that of a CA."""
    openssl(
        *["req", "-x509", "-newkey", "ec", "-pkeyopt", "ec_paramgen_curve:P-256", "-nodes"],
        *["-keyout", f"{name}.key", "-out", f"{name}.crt", "-subj", f"/CN={subject}"],
        *["-utf8", "-days", days, "-addext", f"subjectAltName={valid_for}"],
        # Python 3.13 refuses a CA without keyUsage.
        *["-addext", "basicConstraints=critical,CA:FALSE" if signer else "keyUsage=keyCertSign"],
        *(["-CA", f"{signer}.crt", "-CAkey", f"{signer}.key"] if signer else []),
    )


def certificates(folder, *clients):
    """Writes NAME.crt and NAME.key of ca, of server, and of each client."""
    certificate(folder / "ca", "Authority", valid_for="DNS:authority")
    certificate(folder / "server", "server", folder / "ca")
    for name in clients:
        certificate(folder / name, name, folder / "ca", valid_for=f"DNS:{name}")


def start_with_client_certificates(node, folder):
    node.options += ["--tls-cert", f"{folder}/server.crt", "--tls-key", f"{folder}/server.key"]
    node.options += ["--tls-client-ca", f"{folder}/ca.crt"]
    node.start()


def client_context(folder, name):
    context = ssl.create_default_context(cafile=folder / "ca.crt")
    context.load_cert_chain(folder / f"{name}.crt", folder / f"{name}.key")
    return context


class TlsResp(Resp):
    """A client that trusts the CA in the folder `files`."""

    def __init__(self, node, files, timeout=SHORT_PATIENCE, version=None):
        super().__init__(node.resp, timeout)
        context = ssl.create_default_context(cafile=f"{files}/ca.crt")
        if version:
            context.minimum_version = context.maximum_version = version
        self.socket = context.wrap_socket(self.socket, server_hostname=HOST)


class Sealed(Cluster):
    """One node with TLS. The folder `files` has NAME.crt and NAME.key of ca, node and client."""

    def __init__(self, *options):
        super().__init__(nodes=1, options=options)
        self.node, self.files = node, files = self.nodes[0], self.directory
        certificate(f"{files}/ca", "Authority")
        for name in ("node", "client"):
            certificate(f"{files}/{name}", name, f"{files}/ca")
        node.options += ["--tls-cert", f"{files}/node.crt", "--tls-key", f"{files}/node.key"]
        node.resp_client = lambda timeout=SHORT_PATIENCE: TlsResp(node, files, timeout)

    def cli(self, *words):
        """Returns what redis-cli prints."""
        tls = ["--tls", "--cacert", f"{self.files}/ca.crt"]
        done = run("-p", self.node.resp[1], *tls, *words, program="redis-cli")
        return (done.stdout + done.stderr).strip()
