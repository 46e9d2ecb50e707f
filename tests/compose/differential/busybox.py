"""The images of the cases: one layer with the machine's static busybox, in several configurations."""

import hashlib
import io
import json
import platform
import shutil
import subprocess
import tarfile
from collections.abc import Mapping
from functools import cache
from pathlib import Path

from sandbox import NEIGHBOUR, Failure

IMAGE = "example.test/box"
JOURNAL = f"{NEIGHBOUR}:8999"
ARCHITECTURE = {"x86_64": "amd64", "aarch64": "arm64"}[platform.machine()]
PATH = "PATH=/bin"
CGI = "#!/bin/sh\nprintf 'Content-Type: text/plain\\r\\n\\r\\n'\n"

Tags = Mapping[str, Mapping[str, object]]
TAGS: Tags = {
    "plain": {},
    "moving": {"Env": [PATH, "VERSION=1"]},
    "settings": {"Env": [PATH, "KEPT=image", "REPLACED=image"], "User": "app", "WorkingDir": "/seed"},
    "entrypoint": {"Entrypoint": ["env", "THROUGH=image"], "Cmd": ["false"]},
    "volume": {"Volumes": {"/seed": {}}},
    "health": {"Healthcheck": {"Test": ["CMD-SHELL", "test -e /tmp/ready"], "Interval": 2 * 10**9, "Retries": 60}},
    "signal": {"StopSignal": "SIGQUIT"},
}
NEWER_TAGS: Tags = {"moving": {"Env": [PATH, "VERSION=2"]}}


def write_archive(path: Path, tags: Tags) -> Path:
    """Writes the images in the format of `docker save`."""
    rootfs = {"type": "layers", "diff_ids": [f"sha256:{hashlib.sha256(layer()).hexdigest()}"]}
    with tarfile.open(path, "w") as archive:
        add(archive, "layer.tar", layer())
        for tag, settings in tags.items():
            config = {"os": "linux", "architecture": ARCHITECTURE, "rootfs": rootfs, "config": {"Env": [PATH], **settings}}
            add(archive, f"{tag}.json", json.dumps(config).encode())
        manifest = [{"Config": f"{tag}.json", "RepoTags": [f"{IMAGE}:{tag}"], "Layers": ["layer.tar"]} for tag in tags]
        add(archive, "manifest.json", json.dumps(manifest).encode())
    return path


@cache
def layer() -> bytes:
    program = shutil.which("busybox")
    if not program:
        raise Failure("install busybox-static")
    scripts = {
        "bin/serve": Path(__file__).with_name("serve.sh").read_text().replace("@JOURNAL@", JOURNAL),
        "www/cgi-bin/who": CGI + 'echo "${WHO:-offline}"\n',
        "www/cgi-bin/client": CGI + 'echo "$REMOTE_ADDR"\n',
    }
    packed = io.BytesIO()
    with tarfile.open(fileobj=packed, mode="w") as archive:
        for name in ("bin", "data", "etc", "root", "run", "www", "www/cgi-bin"):
            add(archive, name, None, 0o755)
        add(archive, "tmp", None, 0o1777)
        add(archive, "seed", None, 0o750, 1000)
        add(archive, "seed/file", b"from the image\n", 0o640, 1000)
        add(archive, "etc/passwd", b"root:x:0:0::/root:/bin/sh\napp:x:1000:1000::/seed:/bin/sh\n")
        add(archive, "etc/group", b"root:x:0:\nvideo:x:44:\nstaff:x:50:app\napp:x:1000:\n")
        add(archive, "bin/busybox", Path(program).read_bytes(), 0o755)
        for name, text in scripts.items():
            add(archive, name, text.encode(), 0o755)
        for name in subprocess.check_output([program, "--list"], text=True).split():
            if name != "busybox":
                link = tarfile.TarInfo(f"bin/{name}")
                link.type, link.linkname = tarfile.SYMTYPE, "busybox"
                archive.addfile(link)
    return packed.getvalue()


def add(archive: tarfile.TarFile, name: str, content: bytes | None, mode: int = 0o644, owner: int = 0) -> None:
    """Adds a file, or a directory if there is no content."""
    entry = tarfile.TarInfo(name)
    entry.type = tarfile.DIRTYPE if content is None else tarfile.REGTYPE
    entry.size, entry.mode, entry.uid, entry.gid = len(content or b""), mode, owner, owner
    archive.addfile(entry, io.BytesIO(content or b""))
