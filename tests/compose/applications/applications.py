"""The applications: their compose files, and how a user stores and reads a record in each.

To add one, subclass `Application` and list it in `APPLICATIONS`. All share a machine, so it needs
a compose file whose published ports are free.
"""

import hashlib
import json
import os
import re
import shutil
import xmlrpc.client
from abc import ABC, abstractmethod
from pathlib import Path

import official_images as images
from packing import Image, output
from sandbox import ADDRESS, Engine, Failure


class Application(ABC):
    """One project in its directory."""

    repository: str
    """OWNER/NAME on GitHub."""
    paths: tuple[str, ...]
    """The compose file or a page that shows it, and then the files that it mounts."""
    services: tuple[str, ...]
    needs: tuple[Image, ...]
    placeholder = ""
    """A directory in the file that users are to replace with their own."""
    bind_mounts: tuple[str, ...] = ()
    """The writable directories of the first service."""

    def __init__(self, directory: Path, engine: Engine) -> None:
        self.directory = directory
        self.engine = engine

    def prepare(self, upstream: Path) -> None:
        """Does what the project's instructions ask for before the first start."""
        source, *mounted = (upstream / self.repository / path for path in self.paths)
        text = source.read_text()
        if source.suffix == ".md":
            text = find(r"```ya?ml\n([^`]*^services:[^`]*)```", text)
        if self.placeholder:
            text = text.replace(self.placeholder, str(self.directory))
        for name in (".", *self.bind_mounts):
            (self.directory / name).mkdir()
        (self.directory / "compose.yaml").write_text(text)
        for file in mounted:
            shutil.copy(file, self.directory)

    @abstractmethod
    def write(self, record: str) -> None:
        """Stores a word. It is called again after a `Failure`."""

    @abstractmethod
    def has(self, record: str) -> bool:
        """Reads a record, and changes nothing."""

    def compose(self, *args: str) -> str:
        return self.engine.compose(*args, cwd=self.directory, timeout=900).stdout

    def exec(self, service: str, *argv: str) -> str:
        return self.compose("exec", "-T", service, *argv)

    def curl(self, *args: str, outside: bool = True) -> str:
        return self.engine.machine.run("curl", "-sS", "--fail-with-body", "-m120", *args, outside=outside).stdout


def find(pattern: str, text: str) -> str:
    if not (found := re.search(pattern, text, re.MULTILINE)):
        raise Failure(f"{pattern} is not in: {text[-1000:]}")
    return str(found[1])


def sha256(text: str) -> str:
    return hashlib.sha256(text.encode()).hexdigest()


class Postgres(Application):
    """An anonymous volume. A record is many rows, whose checksum is read through Adminer."""

    repository, paths = "docker-library/docs", ("postgres/compose.yaml",)
    services, needs = ("db", "adminer"), (images.POSTGRES, images.ADMINER)
    ROWS = 100_000

    def write(self, record: str) -> None:
        self.compose("exec", "-T", "--user", "postgres", "db", "psql", "-c", f"""
            CREATE TABLE IF NOT EXISTS {record} AS SELECT n, '{record}' || n AS word FROM generate_series(1, {self.ROWS}) n;
            CREATE OR REPLACE VIEW sum_{record} AS SELECT md5(string_agg(word, '' ORDER BY n)) FROM {record}""")

    def has(self, record: str) -> bool:
        login = "auth[driver]=pgsql&auth[server]=db&auth[username]=postgres&auth[password]=example&auth[db]=postgres"
        url = f"http://{ADDRESS}:8080/?pgsql=db&username=postgres&db=postgres&ns=public&select=sum_{record}"
        words = "".join(f"{record}{n + 1}" for n in range(self.ROWS))
        return hashlib.md5(words.encode()).hexdigest() in self.curl("-L", "--cookie", "", "--data", login, url)


class WordPress(Application):
    """A record is an upload: a row in a named volume, and a file in an anonymous one."""

    repository, paths = "docker/awesome-compose", ("wordpress-mysql/compose.yaml",)
    services, needs = ("db", "wordpress"), (images.MARIADB, images.WORDPRESS)

    def write(self, record: str) -> None:
        form = "weblog_title=Blog&user_name=admin&admin_password=example&admin_password2=example&admin_email=a@example.test"
        self.curl("--data", form, f"http://{ADDRESS}/wp-admin/install.php?step=2")
        upload = {"name": f"{record}.txt", "type": "text/plain", "bits": record.encode()}
        call = xmlrpc.client.dumps((1, "admin", "example", upload), "wp.uploadFile")
        find("(attachment_id)", self.curl("--data-binary", call, f"http://{ADDRESS}/xmlrpc.php"))

    def has(self, record: str) -> bool:
        media = self.curl(f"http://{ADDRESS}/?rest_route=/wp/v2/media&search={record}")
        return self.curl(json.loads(find(r'"source_url":("[^"]+")', media))) == record


class PostfixAdmin(Application):
    """It migrates its database at each start. A record is an administrator who can log in."""

    repository, paths = "docker-library/docs", ("postfixadmin/compose.yaml",)
    services, needs = ("db", "postfixadmin"), (images.MARIADB, images.POSTFIXADMIN)
    LOGIN = f"http://{ADDRESS}:8000/login.php"

    def write(self, record: str) -> None:
        if not self.has(record):
            self.exec(
                "postfixadmin", "php", "/usr/share/postfixadmin/scripts/postfixadmin-cli.php", "admin", "add",
                f"{record}@example.test", "--password", "example12", "--password2", "example12", "--superadmin", "1", "--active", "1",
            )

    def has(self, record: str) -> bool:
        token = find(r'name="token" value="(\w+)"', self.curl("--cookie-jar", "cookies", self.LOGIN))
        form = f"token={token}&fUsername={record}@example.test&fPassword=example12"
        return "Location: main.php" in self.curl("--include", "--cookie", "cookies", "--data", form, self.LOGIN)


class MinIO(Application):
    """Four servers that need each other to become healthy, behind an nginx that resolves them once."""

    repository = "minio/minio"
    paths = ("docs/orchestration/docker-compose/docker-compose.yaml", "docs/orchestration/docker-compose/nginx.conf")
    services, needs = ("minio1", "minio2", "minio3", "minio4", "nginx"), (images.MINIO, images.NGINX)

    def write(self, record: str) -> None:
        if "<Name>records</Name>" not in self.request("GET", ""):
            self.request("PUT", "records")
        self.request("PUT", f"records/{record}", record)

    def has(self, record: str) -> bool:
        return self.request("GET", f"records/{record}") == record

    def request(self, method: str, path: str, body: str = "") -> str:
        return self.curl(
            "--aws-sigv4", "aws:amz:us-east-1:s3", "--user", "minioadmin:minioadmin", "-H", "Content-Type: text/plain",
            "-H", f"x-amz-content-sha256: {sha256(body)}", "-X", method, "--data", body, f"http://{ADDRESS}:9000/{path}",
        )


class ZooKeeper(Application):
    """Three servers that listen on their own names, with nine anonymous volumes."""

    repository, paths = "docker-library/docs", ("zookeeper/compose.yaml",)
    services, needs = ("zoo1", "zoo2", "zoo3"), (images.ZOOKEEPER,)

    def write(self, record: str) -> None:
        if not self.has(record):
            self.exec("zoo1", "zkCli.sh", "create", f"/{record}")

    def has(self, record: str) -> bool:
        for port in (2181, 2182, 2183):
            ask = f"exec 3<>/dev/tcp/{ADDRESS}/{port}; printf srvr >&3; cat <&3"
            find("Mode: (leader|follower)", self.engine.machine.run("bash", "-ec", ask, outside=True, timeout=30).stdout)
        return record in self.exec("zoo2", "zkCli.sh", "-server", "zoo3", "ls", "/")


class Radicale(Application):
    """It has a USER, no restart policy, and volumes that bind relative paths. A record is a contact."""

    repository, paths = "Kozea/Radicale", ("compose.yaml",)
    services, needs = ("radicale",), (images.RADICALE,)
    bind_mounts = ("config", "data")

    def prepare(self, upstream: Path) -> None:
        super().prepare(upstream)
        os.chown(self.directory / "data", 1000, 1000)
        (self.directory / "config/users").write_text("user:example\n")
        settings = "[auth]\ntype = htpasswd\nhtpasswd_encryption = plain\n[rights]\ntype = owner_only\n"
        (self.directory / "config/config").write_text(settings)

    def write(self, record: str) -> None:
        card = f"BEGIN:VCARD\nVERSION:3.0\nUID:{record}\nFN:{record}\nEND:VCARD\n"
        self.request(record, "-XPUT", "-H", "Content-Type: text/vcard", "--data-binary", card)

    def has(self, record: str) -> bool:
        return f"FN:{record}" in self.request(record)

    def request(self, book: str, *args: str) -> str:
        return self.curl("--user", "user:example", *args, f"http://{ADDRESS}:5232/user/{book}/")


class Registry(Application):
    """TLS and passwords from bind mounts, at localhost. A record is a blob."""

    repository, paths = "distribution/distribution", ("docs/content/about/deploying.md",)
    services, needs = ("registry",), (images.REGISTRY,)
    placeholder, bind_mounts = "/path", ("data", "certs", "auth")
    BLOBS = "https://localhost:5000/v2/records/blobs"

    def prepare(self, upstream: Path) -> None:
        super().prepare(upstream)
        (self.directory / "auth/htpasswd").write_text("user:$2b$04$/aO8E8HTvk5/FEP2iltwIe0im.V4gQY0WhORdL/GPamn7qn2dlh0S\n")
        certs = self.directory / "certs"
        output("openssl", "ecparam", "-genkey", "-noout", "-name", "prime256v1", "-out", "domain.key", cwd=certs)
        output("openssl", "req", "-x509", "-key", "domain.key", "-subj", "/CN=localhost", "-out", "domain.crt", cwd=certs)

    def write(self, record: str) -> None:
        upload = self.request("-XPOST", "--write-out", "%header{location}", f"{self.BLOBS}/uploads/")
        url = f"{upload}&digest=sha256:{sha256(record)}"
        self.request("-XPUT", "-H", "Content-Type: application/octet-stream", "--data", record, url)

    def has(self, record: str) -> bool:
        return self.request(f"{self.BLOBS}/sha256:{sha256(record)}") == record

    def request(self, *args: str) -> str:
        return self.curl("--cacert", f"{self.directory}/certs/domain.crt", "--user", "user:example", *args, outside=False)


class Syncthing(Application):
    """It has the host's network, and a host name of its own. A record is a shared folder."""

    repository, paths = "syncthing/syncthing", ("README-Docker.md",)
    services, needs = ("syncthing",), (images.SYNCTHING,)
    placeholder, bind_mounts = "/wherever", ("st-sync",)

    def prepare(self, upstream: Path) -> None:
        super().prepare(upstream)
        # By default, Syncthing calls public servers and the router.
        off = ("globalAnnounceEnabled", "localAnnounceEnabled", "relaysEnabled", "natEnabled", "crashReportingEnabled")
        options = "".join(f"<{name}>false</{name}>" for name in off) + "<autoUpgradeIntervalH>0</autoUpgradeIntervalH>"
        gui = '<gui enabled="true"><address>127.0.0.1:8384</address><apikey>example</apikey></gui>'
        home = self.directory / "st-sync/config"
        home.mkdir()
        (home / "config.xml").write_text(f'<configuration version="37">{gui}<options>{options}</options></configuration>')
        output("chown", "-R", "1000:1000", home)

    def write(self, record: str) -> None:
        self.request("config/folders", "--json", json.dumps({"id": record, "path": f"/var/syncthing/{record}"}))

    def has(self, record: str) -> bool:
        return find(r'"state": "([^"]*)"', self.request(f"db/status?folder={record}")) == "idle"

    def request(self, path: str, *args: str) -> str:
        return self.curl("-H", "X-API-Key: example", *args, f"http://127.0.0.1:8384/rest/{path}", outside=False)


APPLICATIONS: tuple[type[Application], ...] = (
    Postgres, WordPress, PostfixAdmin, MinIO, ZooKeeper, Radicale, Registry, Syncthing,
)
