"""The folder of a run of ``make containers``, and how its tests call programs."""

import os
import subprocess
from pathlib import Path
from typing import Final

ROOT: Final = Path(__file__).parents[2]
EXAMPLES: Final = ROOT / "examples"
#: The variable that names the folder. It is set only inside the sandbox.
FOLDER_VARIABLE: Final = "SHARDKV_CONTAINERS"
PYTHON: Final = "3.14"
#: Where the base image and the hosts have Python.
PYTHON_HOME: Final = f"opt/python{PYTHON}"
_PATH: Final = f"/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin:/{PYTHON_HOME}/bin"
#: The environment of a program that runs in another root folder.
PLAIN_ENVIRONMENT: Final = ("env", "-i", f"PATH={_PATH}")
#: Seconds to wait for something that a busy machine delays.
PATIENCE: Final = 240


def work_folder() -> Path:
    """The folder that has the images, the containers and the hosts."""
    return Path(os.environ[FOLDER_VARIABLE])


def attempt(*words: object, text: str = "", timeout: float = PATIENCE) -> subprocess.CompletedProcess[str]:
    """Run a program with ``text`` as its input."""
    return subprocess.run(
        list(map(str, words)), input=text, capture_output=True, text=True, timeout=timeout, check=False
    )


def run(*words: object, text: str = "", timeout: float = PATIENCE) -> str:
    """Run a program that must succeed, and return its standard output."""
    done = attempt(*words, text=text, timeout=timeout)
    assert done.returncode == 0, f"{' '.join(map(str, words))}: {done.stdout[-3000:]}{done.stderr[-3000:]}"
    return done.stdout.strip()
