"""Stand-ins for official images, with the declarations of their Dockerfiles.

The tags are those of the compose files. The programs have the versions of Debian 12 and conda-forge.
"""

from packing import ENTRYPOINT, Image, Packages

PATH = "PATH=/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin"
SECOND_NS = 10**9

BASE = Packages("base", None, ("bash", "dash", "coreutils", "findutils", "grep", "sed", "hostname", "gosu", "libc-bin", "curl"))
XML = Packages("xml", BASE, ("libxml2", "tzdata"))
PHP = Packages("php", XML, ("libapache2-mod-php", "php-cli", "php-mysql", "php-pgsql", "php-mbstring", "php-xml"))


def keys(*names: str) -> dict[str, dict[str, str]]:
    return {name: {} for name in names}


SCRIPTED = {"Entrypoint": [ENTRYPOINT], "Env": [PATH]}
APACHE = {
    **SCRIPTED, "Cmd": ["apache2-foreground"], "WorkingDir": "/var/www/html",
    "ExposedPorts": keys("80/tcp"), "StopSignal": "SIGWINCH",
}

POSTGRES = Image(("postgres:latest",), Packages("postgres", XML, ("postgresql-15",)), ("postgres",), {
    **SCRIPTED, "Cmd": ["postgres"],
    "Env": [f"{PATH}:/usr/lib/postgresql/15/bin", "PGDATA=/var/lib/postgresql/data", "LANG=C.UTF-8"],
    "Volumes": keys("/var/lib/postgresql/data"), "ExposedPorts": keys("5432/tcp"), "StopSignal": "SIGINT",
})
ADMINER = Image(("adminer:latest",), Packages("adminer", PHP, ("adminer",)), ("php", "adminer"), {
    "Env": [PATH], "Cmd": ["php", "-S", "[::]:8080", "-t", "/var/www/html"], "WorkingDir": "/var/www/html",
    "User": "adminer", "ExposedPorts": keys("8080/tcp"), "StopSignal": "SIGINT",
})
# Debian has no MySQL, and installs MariaDB in its place.
MARIADB = Image(
    ("mariadb:10.6.4-focal", "mariadb:11.8", "mysql:8.0"),
    Packages("mariadb", BASE, ("mariadb-server-core", "mariadb-client-core")), ("mariadb",),
    {**SCRIPTED, "Cmd": ["mariadbd"], "Volumes": keys("/var/lib/mysql"), "ExposedPorts": keys("3306/tcp")},
)
WORDPRESS = Image(("wordpress:latest",), Packages("wordpress", PHP, ("wordpress",)), ("php", "wordpress"), {
    **APACHE, "Volumes": keys("/var/www/html"),
})
POSTFIXADMIN = Image(
    ("postfixadmin:latest",), Packages("postfixadmin", PHP, ("postfixadmin",)), ("php", "postfixadmin"), APACHE,
)
MINIO = Image(
    ("quay.io/minio/minio:RELEASE.2025-09-06T17-38-46Z",),
    Packages("minio", BASE, conda={"minio-server": "minio", "minio-client": "mc"}), ("minio",),
    {
        **SCRIPTED, "Cmd": ["minio"], "Env": [PATH, "MC_CONFIG_DIR=/tmp/.mc"],
        "Volumes": keys("/data"), "ExposedPorts": keys("9000/tcp"),
    },
)
NGINX = Image(("nginx:1.19.2-alpine",), Packages("nginx", BASE, ("nginx",)), ("nginx",), {
    "Env": [PATH], "Cmd": ["nginx", "-g", "daemon off;"], "ExposedPorts": keys("80/tcp"), "StopSignal": "SIGTERM",
})
RADICALE = Image(("ghcr.io/kozea/radicale:stable",), Packages("radicale", BASE, ("radicale",)), ("radicale",), {
    "Env": [PATH], "Entrypoint": ["python3", "/usr/bin/radicale"], "Cmd": ["--hosts", "0.0.0.0:5232,[::]:5232"],
    "WorkingDir": "/app", "User": "radicale", "Volumes": keys("/var/lib/radicale"),
})
REGISTRY = Image(("registry:3",), Packages("registry", BASE, ("docker-registry",)), ("registry",), {
    **SCRIPTED, "Cmd": ["/etc/distribution/config.yml"],
    "Volumes": keys("/var/lib/registry"), "ExposedPorts": keys("5000/tcp"),
})
SYNCTHING = Image(("syncthing/syncthing:latest",), Packages("syncthing", BASE, conda={"syncthing": "syncthing"}), ("syncthing",), {
    "Entrypoint": [ENTRYPOINT, "/bin/syncthing"],
    "Env": [PATH, "PUID=1000", "PGID=1000", "HOME=/var/syncthing", "STGUIADDRESS=0.0.0.0:8384", "STHOMEDIR=/var/syncthing/config"],
    "Volumes": keys("/var/syncthing"), "ExposedPorts": keys("8384/tcp", "22000/tcp", "22000/udp", "21027/udp"),
    "Healthcheck": {
        "Test": ["CMD-SHELL", "curl -fs -m 2 127.0.0.1:8384/rest/noauth/health | grep OK"],
        "Interval": 60 * SECOND_NS, "Timeout": 10 * SECOND_NS,
    },
})
ZOOKEEPER = Image(("zookeeper:latest",), Packages("zookeeper", BASE, ("zookeeper",)), ("zookeeper",), {
    **SCRIPTED, "Cmd": ["zkServer.sh", "start-foreground"],
    "Volumes": keys("/data", "/datalog", "/logs"), "ExposedPorts": keys("2181/tcp", "2888/tcp", "3888/tcp", "8080/tcp"),
})
