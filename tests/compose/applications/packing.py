"""Packs images from Debian's and conda-forge's programs, without a container engine.

An image has a layer for each set of packages, one from its directory in images/, and one with its
version. That directory has `setup.sh`, which fills the empty layer, and may have `entrypoint.sh`.
No script of a package runs, and nothing is compressed.
"""

import hashlib
import io
import json
import re
import shutil
import subprocess
import tarfile
import tempfile
from collections.abc import Callable, Iterable, Mapping
from dataclasses import dataclass, field
from pathlib import Path

RECIPES = Path(__file__).resolve().parent / "images"
VERSION_FILE = "/image-version"
ENTRYPOINT = "/usr/local/bin/docker-entrypoint.sh"
# These serve the packages' own scripts, or features that stay off.
UNUSED_PACKAGES = re.compile(r"perl|llvm|libz3|l10n|^(locales|dpkg|debconf|ucf|galera.*|dbconfig.*|systemd.*|fonts.*)$")
UNUSED_FILES = ("./usr/share/doc", "./usr/share/man", "./usr/share/locale", "./var/run", "bitcode", "gconv")


@dataclass(frozen=True)
class Packages:
    """A layer. `conda` maps a package to its statically linked program."""

    name: str
    parent: "Packages | None"
    debian: tuple[str, ...] = ()
    conda: Mapping[str, str] = field(default_factory=dict)

    def chain(self) -> list["Packages"]:
        return [*(self.parent.chain() if self.parent else []), self]


@dataclass(frozen=True)
class Image:
    """`recipes` are directories in images/, or absolute paths. `config` has the fields of an OCI image configuration."""

    tags: tuple[str, ...]
    packages: Packages
    recipes: tuple[str, ...]
    config: Mapping[str, object]


def output(*argv: str | Path, cwd: Path | None = None) -> str:
    return subprocess.run(argv, cwd=cwd, check=True, stdout=subprocess.PIPE, text=True, umask=0o022).stdout


def apt(work: Path, *args: str) -> str:
    """An apt that believes that nothing is installed. It keeps its index beside `work`."""
    return output(
        "apt-get", "-qq", "-oDir::State::status=/dev/null", "-oAPT::Sandbox::User=root", "-oAcquire::Retries=3",
        *(f"-oDir::Cache::{it}={work.parent / it}" for it in ("pkgcache", "srcpkgcache")), *args, cwd=work,
    )


def dependencies(packages: Packages | None, work: Path) -> set[str]:
    """What apt would install on an empty machine for a layer and those below it."""
    if not packages:
        return set()
    names = [name for layer in packages.chain() for name in layer.debian]
    plan = apt(work, "install", "--simulate", "--no-install-recommends", *names)
    return {name for name in re.findall(r"^Inst (\S+)", plan, re.MULTILINE) if not UNUSED_PACKAGES.search(name)}


def unpack(packages: Packages, root: Path) -> None:
    work = root.parent
    for name in ("bin", "sbin", "lib", "lib64"):
        (root / "usr" / name).mkdir(parents=True)
        (root / name).symlink_to(f"usr/{name}")
    if packages.debian:
        apt(work, "download", *(dependencies(packages, work) - dependencies(packages.parent, work)))
    extract = 'dpkg-deb --fsys-tarfile "$0" | tar --extract --keep-directory-symlink "$@"'
    for archive in sorted(work.glob("*.deb")):
        output("bash", "-o", "pipefail", "-c", extract, archive, *(f"--exclude={it}" for it in UNUSED_FILES), cwd=root)
    if packages.conda:
        prefix = work / "conda"
        output("micromamba", "create", "-qy", "--no-deps", "-p", prefix, "-c", "conda-forge", *packages.conda)
        for program in packages.conda.values():
            shutil.copy(prefix / "bin" / program, root / "usr/bin")


class Packer:
    """Keeps layers in `cache`, until their inputs change."""

    def __init__(self, cache: Path) -> None:
        self.cache = cache.resolve()
        self.cache.mkdir(parents=True, exist_ok=True)

    def write(self, images: Iterable[Image], version: str, path: Path) -> None:
        """Writes one archive in the format of `docker save`."""
        architecture = output("dpkg", "--print-architecture").strip()
        stamp = self._layer("version", version, lambda root: (root / VERSION_FILE[1:]).write_text(version))
        manifest = []
        with tarfile.open(path, "w") as archive:
            for image in images:
                layers = [*map(self._package_layer, image.packages.chain()), self._recipe_layer(image), stamp]
                for layer in layers:
                    if layer.name not in archive.getnames():
                        archive.add(layer, layer.name)
                rootfs = {"type": "layers", "diff_ids": [f"sha256:{it.stem}" for it in layers]}
                config = json.dumps({"os": "linux", "architecture": architecture, "config": image.config, "rootfs": rootfs})
                name = f"{hashlib.sha256(config.encode()).hexdigest()}.json"
                add_text(archive, name, config)
                manifest.append({"Config": name, "RepoTags": image.tags, "Layers": [it.name for it in layers]})
            add_text(archive, "manifest.json", json.dumps(manifest))

    def _package_layer(self, packages: Packages) -> Path:
        return self._layer(packages.name, (packages, UNUSED_PACKAGES, UNUSED_FILES), lambda root: unpack(packages, root))

    def _recipe_layer(self, image: Image) -> Path:
        recipes = [RECIPES / name for name in ("base", *image.recipes)]

        def fill(root: Path) -> None:
            for recipe in recipes:
                output("bash", "-eu", recipe / "setup.sh", cwd=root)
                if (recipe / "entrypoint.sh").exists():
                    output("install", "-D", recipe / "entrypoint.sh", root / ENTRYPOINT[1:])

        inputs = [file.read_text() for recipe in recipes for file in sorted(recipe.iterdir())]
        return self._layer(f"{recipes[-1].name}-setup", inputs, fill)

    def _layer(self, name: str, inputs: object, fill: Callable[[Path], object]) -> Path:
        """Returns a tar file that is named after its digest."""
        link = self.cache / f"{name}-{hashlib.sha256(repr(inputs).encode()).hexdigest()[:12]}"
        if not link.exists():
            with tempfile.TemporaryDirectory(dir=self.cache) as work:
                root, layer = Path(work, "root"), Path(work, "layer")
                root.mkdir()
                fill(root)
                output("tar", "--create", "--numeric-owner", "--file", layer, ".", cwd=root)
                with layer.open("rb") as file:
                    digest = hashlib.file_digest(file, "sha256").hexdigest()
                link.unlink(missing_ok=True)
                link.symlink_to(layer.replace(self.cache / f"{digest}.tar").name)
        return link.resolve()


def add_text(archive: tarfile.TarFile, name: str, text: str) -> None:
    entry = tarfile.TarInfo(name)
    entry.size = len(text.encode())
    archive.addfile(entry, io.BytesIO(text.encode()))
