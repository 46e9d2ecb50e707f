"""The machines, addresses and services that the guides take for granted.

The cluster's machines n1, n2, ... are at 10.0.0.1, 10.0.0.2, ..., and people work in 203.0.113.0/24.
One router joins both networks, and runs the services of the internet in 198.51.100.0/24. It has no
other link, so nothing leaves these namespaces.

Each machine has its own /etc, /usr and /var. So it installs, configures and removes Pontoon at the real
paths, and the files of the host stay as they are.
"""

import json
import re
import shutil
import subprocess
from collections.abc import Sequence
from contextlib import ExitStack
from pathlib import Path

import busybox
from sandbox import NODE, Failure, Machine, Namespaces, instance, wait_for

HERE = Path(__file__).resolve().parent
HUB = "registry-1.docker.io"
HOSTS = {
    HUB: "198.51.100.10",
    "registry.example.com": "198.51.100.11",
    "images.example.com": "198.51.100.12",
    "s3.example.com": "198.51.100.13",
    "proxy.example.com": "198.51.100.14",
    "shop.example.com": "10.0.0.1",
    "whoami.example.com": "10.0.0.1",
}
DESKS = {"laptop": "203.0.113.7", "ann": "203.0.113.8", "ci": "203.0.113.9"}
ADMIN_KUBECONFIG = "/var/lib/pontoon/admin.kubeconfig"
REGISTRY_PASSWORD = "correct-horse"
S3_KEYS = ("YOUR_KEY_ID", "YOUR_SECRET_KEY")
# For each command and each wait. Only a failing run takes that long, so it suits a busy machine.
PATIENCE_SECONDS = 300

SERVE = "trap exit TERM; httpd -f -p 0.0.0.0:80 -h /www & wait"
# The two lines of traefik/whoami's answer that the guides show.
WHOAMI = busybox.CGI + 'echo "RemoteAddr: $REMOTE_ADDR:$REMOTE_PORT"; echo "X-Forwarded-For: $HTTP_X_FORWARDED_FOR"\n'
IMAGES: busybox.Tags = {
    "shop": {"Cmd": ["sh", "-c", f"echo Welcome >/www/index.html; {SERVE}"]},
    "whoami": {"Cmd": ["sh", "-c", f'echo "$0" >/www/cgi-bin/index.cgi; chmod +x /www/cgi-bin/*; {SERVE}', WHOAMI]},
}


class Computer(Machine):
    """A machine with files of its own. With `disk`, /var is a file system of that size."""

    def __init__(self, lab: "Lab", hostname: str, address: str, disk: str | None = None) -> None:
        super().__init__(lab.logs / hostname, hostname)
        self.lab, self.address, self.disk = lab, address, disk
        self.user = self.home / "user"
        self.env.update(
            PATH=f"/usr/local/bin:{lab.tools}:/usr/sbin:/usr/bin:/sbin:/bin", TMPDIR=str(self.user), DISKS=str(lab.home),
        )
        # Cgroups and loop devices are the host's, and a node finds its own by the real path of its data
        # directory. So /var/lib is a link to a directory with a unique name.
        self.cgroups.add(f"pontoon/{instance(Path('/var', self.home.name, 'pontoon-agent'))}")

    def power_on(self) -> None:
        self._namespaces[NODE] = Namespaces(self.hostname)
        self.run("sh", "-ec", f"""
            for top in etc usr; do
                mkdir $top $top-work
                mount -t overlay -o lowerdir=/$top,upperdir=$PWD/$top,workdir=$PWD/$top-work overlay /$top
            done
            mkdir var; {f"mount -t tmpfs -o size={self.disk},mode=755 disk var" if self.disk else ""}
            mkdir var/{self.home.name} var/backups var/log var/tmp /run/lock; mkdir -p /run/systemd/system
            ln -s {self.home.name} var/lib; ln -s /run var/run; ln -s "$0" var/log/units
            mount --bind /var/tmp var/tmp; mount --rbind var /var; mount --make-rshared /""", self.logs)
        self.sh(f"""
            rm -rf /etc/pontoon /etc/apparmor.d/pontoon /etc/systemd/system/pontoon-* /usr/local/bin/pontoon*
            rm -f /etc/resolv.conf /etc/hosts; echo nameserver 10.0.0.254 >/etc/resolv.conf
            cat {self.lab.home}/public.crt >>/etc/ssl/certs/ca-certificates.crt
            install {HERE}/systemctl.py /usr/local/bin/systemctl; install {HERE}/scp.sh /usr/local/bin/scp""")
        names = {"localhost": "127.0.0.1", self.hostname: self.address, **HOSTS}
        self.write("/etc/hosts", "".join(f"{address} {name}\n" for name, address in names.items()))
        self.connect()

    def connect(self) -> None:
        router, network = self.lab.router, self.address.rpartition(".")[0]
        link = f"ip link add uplink netns {self.pid} type veth peer name {self.hostname} netns {router.pid}"
        subprocess.run(link.split(), env=self.env, check=True)
        router.sh(f"ip link set dev {self.hostname} master to-{network} up; ip neighbour flush all")
        self.sh(f"ip address add {self.address}/24 dev uplink; ip link set uplink up; ip route add default via {network}.254")

    def sh(self, script: str, stdin: str = "") -> str:
        """Runs a script in the home directory, and returns its output."""
        return self.run("bash", "-ec", script, cwd=self.user, stdin=stdin, timeout=PATIENCE_SECONDS).stdout.strip()

    def write(self, path: str, text: str) -> None:
        self.sh(f'mkdir -p "$(dirname {path})"; cat >{path}', text)

    def eventually(self, script: str, expected: str = "") -> None:
        """Repeats a script until it succeeds, and its output matches the regular expression."""
        self._repeat(script, expected, should_succeed=True)

    def eventually_fails(self, script: str, expected: str) -> None:
        self._repeat(script, expected, should_succeed=False)

    def _repeat(self, script: str, expected: str, should_succeed: bool) -> None:
        said = ""

        def matches() -> bool:
            nonlocal said
            done = self.run("bash", "-ec", script, cwd=self.user, timeout=PATIENCE_SECONDS, check=False)
            said = done.stdout + done.stderr
            return (done.returncode == 0) == should_succeed and re.search(expected, said, re.MULTILINE) is not None

        try:
            wait_for(f"`{script}` on {self.hostname} to {'print' if should_succeed else 'fail with'} {expected!r}", matches, PATIENCE_SECONDS)
        except Failure as failure:
            raise Failure(f"{failure}; it printed:\n{said}") from None


class Router(Computer):
    def connect(self) -> None:
        for network in ("10.0.0", "203.0.113"):
            # A fixed hardware address, because a bridge would take that of a port, and change it with the ports.
            self.sh(f"""
                ip link add to-{network} up address 02:00:00:00:00:fe type bridge
                ip address add {network}.254/24 dev to-{network}""")
        self.sh("ip address add 198.51.100.1/24 dev lo; echo 1 >/proc/sys/net/ipv4/ip_forward")


class Lab:
    """`stack` ends the machines. `tools` is a directory with pontoon, kubectl and rclone, and `home` an empty one."""

    def __init__(self, stack: ExitStack, tools: Path, home: Path, logs: Path) -> None:
        self.stack, self.tools, self.home, self.logs = stack, tools, home, logs
        self.machines: dict[str, Computer] = {}
        self.servers: list[str] = []
        self._desks: dict[str, Computer] = {}
        self.make_ca("public")
        self.router = stack.enter_context(Router(self, "router", "10.0.0.254"))
        self.laptop = self.desk("laptop")

    def desk(self, name: str) -> Computer:
        """A machine of `DESKS`, which has the client."""
        if name not in self._desks:
            self._desks[name] = self.stack.enter_context(Computer(self, name, DESKS[name]))
        return self._desks[name]

    def install(self, name: str, disk: str | None = None) -> Computer:
        """Adds a machine on which Pontoon is installed, and not started."""
        machine = self.machines[name] = self.stack.enter_context(Computer(self, name, f"10.0.0.{name[1:]}", disk))
        machine.run("sh", HERE / "install.sh", self.tools / "pontoon")
        # For scp.sh.
        (self.home / machine.address).unlink(missing_ok=True)
        (self.home / machine.address).symlink_to(machine.home)
        return machine

    def cluster(self, servers: int, nodes: int = 0) -> None:
        """Makes a cluster of so many servers, which are nodes too, and further nodes. The laptop administers it."""
        for number in range(1, servers + nodes + 1):
            self.join(self.install(f"n{number}"), "server" if number <= servers else "agent")
        self.laptop.eventually("pontoon cluster status", f"{servers} of {servers}")
        self.laptop.sh(f"pontoon wait --for condition=Ready nodes {' '.join(self.machines)} --timeout {PATIENCE_SECONDS}s")

    def join(self, machine: Computer, role: str, flags: str = "") -> None:
        """The first machine founds the cluster."""
        if self.servers:
            token = self.laptop.sh(f"pontoon cluster token create --role {role}")
            machine.sh(f"pontoon cluster join https://10.0.0.1:6443 {token} {flags}")
        else:
            machine.sh(f"pontoon cluster init {flags}")
            self.laptop.write("~/.kube/config", machine.sh(f"cat {ADMIN_KUBECONFIG}"))
        if role == "server":
            self.servers.append(machine.hostname)

    def cut_power(self, name: str) -> None:
        # Otherwise the kernel would tell the peers that their connections have ended.
        self.router.sh(f"ip link delete dev {name}")
        self.machines.pop(name).power_off()

    def make_ca(self, name: str) -> Path:
        """All machines trust the CA `public`."""
        self._make_certificate(name)
        return self.home / f"{name}.crt"

    def certify(self, host: str, ca: str = "public") -> tuple[Path, Path]:
        """Returns the files of a new certificate and its key."""
        self._make_certificate(
            host, "-CA", f"{ca}.crt", "-CAkey", f"{ca}.key",
            "-addext", f"subjectAltName=DNS:{host}", "-addext", "basicConstraints=CA:FALSE",
        )
        return self.home / f"{host}.crt", self.home / f"{host}.key"

    def serve_registry(self, host: str, images: dict[str, str], port: int = 443, ca: str = "public", login: bool = False) -> None:
        """`images` maps names in the registry to keys of `IMAGES`. The login is `shop` with `REGISTRY_PASSWORD`."""
        certificate, key = self.certify(host, ca)
        settings: dict[str, object] = {
            "version": "0.1",
            "storage": {"filesystem": {"rootdirectory": f"/var/lib/{host}"}},
            "http": {"addr": f"{HOSTS[host]}:{port}", "tls": {"certificate": str(certificate), "key": str(key)}},
        }
        if login:
            self.router.sh(f"htpasswd -Bbc /etc/htpasswd shop {REGISTRY_PASSWORD}")
            settings["auth"] = {"htpasswd": {"realm": host, "path": "/etc/htpasswd"}}
        self.router.write(f"/etc/{host}.yaml", json.dumps(settings))
        self._serve(host, port, ("docker-registry", "serve", f"/etc/{host}.yaml"))
        archive = busybox.write_archive(self.home / "images.tar", IMAGES)
        for name, tag in images.items():
            self.router.sh(f"""skopeo copy --dest-tls-verify=false --dest-creds shop:{REGISTRY_PASSWORD} \
                docker-archive:{archive}:{busybox.IMAGE}:{tag} docker://{host}:{port}/{name}""")

    def serve_s3(self) -> None:
        """Serves the bucket `backups`."""
        certificate, key = self.certify("s3.example.com")
        self.router.sh("mkdir -p /var/lib/s3/backups")
        self._serve("s3.example.com", 443, (
            "rclone", "serve", "s3", "/var/lib/s3", "--addr", f"{HOSTS['s3.example.com']}:443", "--config=",
            "--auth-key", ",".join(S3_KEYS), "--cert", certificate, "--key", key,
        ))

    def serve_proxy(self) -> Path:
        """From here on, the cluster reaches the internet only through the proxy. Returns its log."""
        self.router.write("/etc/tinyproxy.conf", f"Listen {HOSTS['proxy.example.com']}\nPort 3128\nLogLevel Connect\n")
        self._serve("proxy.example.com", 3128, ("tinyproxy", "-d", "-c", "/etc/tinyproxy.conf"))
        self.router.sh("nft -f -", """table ip border { chain input {
            type filter hook input priority 0
            ip saddr 10.0.0.0/24 tcp dport != 3128 reject
        }; }""")
        return self.router.logs / "proxy.example.com.log"

    def _serve(self, host: str, port: int, argv: Sequence[str | Path]) -> None:
        self.router.spawn(host, argv, ("bash", "-c", f": </dev/tcp/{host}/{port}"))

    def _make_certificate(self, name: str, *flags: str) -> None:
        subprocess.run([
            "openssl", "req", "-x509", "-newkey", "ec", "-pkeyopt", "ec_paramgen_curve:P-256", "-noenc", "-days", "365",
            "-subj", f"/CN={name}", "-keyout", f"{name}.key", "-out", f"{name}.crt", *flags,
        ], cwd=self.home, capture_output=True, check=True)


def copy_tools(directory: Path, **programs: Path) -> None:
    """Copies them, because a server's user may be unable to read the directory of a build."""
    directory.mkdir()
    for name, program in programs.items():
        shutil.copy(program, directory / name)
