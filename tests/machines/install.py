"""Install other machines beside this one: an emulated arm64, and the oldest and the newest jax that are allowed.

    python -m tests.machines.install [arm64] [oldest] [newest]

Everything comes from the package sources that apt and pip are configured with, and from conda-forge. It goes into
`build/machines`, or where SIMDFL_MACHINES says. It needs no root and changes nothing else.
Each machine takes about 1 GB.
"""

import os
import re
import shutil
import subprocess
import sys
import tomllib
from datetime import date
from pathlib import Path

ROOT = Path(__file__).parents[2]
PROJECT = tomllib.loads((ROOT / "pyproject.toml").read_text())["project"]
LIBRARIES = [*PROJECT["dependencies"]]
MACHINES = ("arm64", "oldest", "newest")
# With the oldest jax go the oldest of the other libraries that compute.
NUMERICAL = ("jax", "jaxlib", "numpy", "scipy", "optax", "numba", "scikit-learn")
WHEELS = ["manylinux2014_aarch64", *(f"manylinux_2_{minor}_aarch64" for minor in (24, 26, 27, 28))]

CORE = "processor : {}\nCPU implementer : 0x41\nCPU architecture : 8\nCPU part : 0xd0c\n"
"""A Neoverse N1. qemu would show the host's /proc/cpuinfo, on which XLA's matrix products crash."""


class Missing(Exception):
    """Says in one sentence what this machine lacks."""


def call(*command, cwd=None):
    if not shutil.which(command[0]):
        raise Missing(
            f"{command[0]} is not installed: the arm64 machine is made of packages of Debian and conda-forge"
        )
    done = subprocess.run([*map(str, command)], cwd=cwd, capture_output=True, text=True)
    if done.returncode:
        reason = (done.stderr.strip().splitlines() or [f"status {done.returncode}"])[-1]
        raise RuntimeError(f"the package sources do not have what is needed ({reason})")
    return done.stdout


def pip(target, *arguments):
    options = ["--quiet", "--no-compile", "--upgrade", "--only-binary", ":all:", "--target", target]
    call(sys.executable, "-m", "pip", "install", *options, *arguments)


def oldest(requirement):
    """Turn `jax>=0.8` into `jax==0.8`."""
    name, version = re.match(r"([\w-]+)>=([\d.]+)", requirement).groups()
    return f"{name}=={version}" if name in NUMERICAL else requirement


def install_arm64(folder):
    """Unpack Debian's qemu and C library, conda-forge's Python for arm64, and the aarch64 wheels."""
    for name in ("lists/partial", "debs"):
        (folder / name).mkdir(parents=True, exist_ok=True)
    (folder / "status").touch()
    here = call("dpkg", "--print-architecture").strip()
    settings = {"Dir::State::Lists": folder / "lists", "Dir::State::status": folder / "status"}
    settings |= {"Dir::Cache": folder, "APT::Architectures": f"{here},arm64", "Acquire::Languages": "none"}
    apt = [f"-o{key}={value}" for key, value in settings.items()]
    subprocess.run(["apt-get", *apt, "update"], capture_output=True)  # sources that are not needed may fail
    wanted = ["libc6:arm64", "libstdc++6:arm64", "zlib1g:arm64"]
    only_needed = [f"--no-{kind}" for kind in ("recommends", "suggests", "conflicts", "breaks", "replaces")]
    needed = call("apt-cache", *apt, "depends", "--recurse", "--no-enhances", *only_needed, *wanted)
    packages = {*wanted, *re.findall(r"^(?:lib|zlib)\S+:arm64$", needed, re.MULTILINE)}
    # Since Debian 13 the static build is in qemu-user itself.
    call("apt-get", *apt, "download", *sorted(packages), "qemu-user", "qemu-user-static", cwd=folder / "debs")
    for package in sorted((folder / "debs").glob("*.deb")):
        call("dpkg", "-x", package, folder / ("qemu" if package.name.startswith("qemu") else "root"))
    shutil.rmtree(folder / "debs")
    (folder / "root/proc").mkdir()
    cores = (CORE.format(number) for number in range(os.cpu_count()))
    (folder / "root/proc/cpuinfo").write_text("\n".join(cores))
    version = (ROOT / ".python-version").read_text().strip()
    conda = ["--yes", "--no-pyc", "--channel=conda-forge", "--platform=linux-aarch64"]
    call("micromamba", "create", *conda, "--prefix", folder / "conda", f"python={version}")
    platforms = [f"--platform={name}" for name in WHEELS]
    pip(folder / "site", "--python-version", version, *platforms, *LIBRARIES)
    (folder / "python").symlink_to(f"conda/bin/python{version}")


def machine(name):
    """Return the command that starts Python on this machine, and its variables; install it on first use."""
    folder = Path(os.environ.get("SIMDFL_MACHINES", ROOT / "build" / "machines")).resolve() / name
    python = [sys.executable]
    stamp, wanted = folder / "installed", f"{python} {LIBRARIES} {date.today() if name == 'newest' else ''}"
    if not stamp.exists() or stamp.read_text() != wanted:
        shutil.rmtree(folder, ignore_errors=True)
        folder.mkdir(parents=True)
        if name == "arm64":
            install_arm64(folder)
        else:
            pip(folder / "site", *(map(oldest, LIBRARIES) if name == "oldest" else LIBRARIES))
        stamp.write_text(wanted)
    if name == "arm64":
        qemu = folder / "qemu/usr/bin/qemu-aarch64-static"
        python = [str(qemu), "-L", str(folder / "root"), str((folder / "python").resolve())]
    # -S keeps the libraries of this machine out.
    return [*python, "-S"], {"PYTHONPATH": f"{ROOT}{os.pathsep}{folder / 'site'}"}


if __name__ == "__main__":
    for chosen in sys.argv[1:] or MACHINES:
        if chosen not in MACHINES:
            sys.exit(f"{chosen!r} is no machine: choose from {', '.join(MACHINES)}")
        try:
            print(chosen, "runs as:", *machine(chosen)[0])
        except (Missing, RuntimeError) as lack:
            sys.exit(f"{chosen}: {lack}")
