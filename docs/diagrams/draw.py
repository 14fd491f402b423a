"""Draw the manual's diagrams: ``make diagrams`` turns each source in this folder into an SVG beside it.

Graphviz draws graphs (``.dot``), and PlantUML draws sequences (``.puml``). Each picture records a hash of its
source and of this file, so a test can find stale pictures without either program.
"""

import hashlib
import re
import shutil
import subprocess
import sys
from pathlib import Path

HERE = Path(__file__).parent
COMMANDS = {".dot": ("dot", "-Tsvg"), ".puml": ("plantuml", "-pipe", "-tsvg", "-charset", "UTF-8", "-nometadata")}
STYLES = {
    ".dot": """
        graph [fontname=Helvetica, fontsize=11, color="#55606e", pad=0.2]
        edge [fontname=Helvetica, fontsize=11, color="#55606e"]
        node [fontname=Helvetica, fontsize=11, color="#55606e", fillcolor="#e3edfa"]
        node [shape=box, style="rounded,filled", margin="0.14,0.08"]
    """,
    ".puml": """
        hide footbox
        skinparam shadowing false
        skinparam defaultFontName Liberation Sans
        skinparam defaultFontSize 14
        skinparam padding 2
        skinparam arrowColor #55606e
        skinparam noteBackgroundColor #fdf0cf
        skinparam noteBorderColor #55606e
        skinparam participantBackgroundColor #e3edfa
        skinparam participantBorderColor #55606e
        skinparam sequenceLifeLineBorderColor #55606e
    """,
}
"""What all diagrams share. It is inserted after the line that opens a diagram."""
BACKGROUND = '<rect width="100%" height="100%" fill="white"/>'
"""An image cannot know the theme of the page that shows it, so it brings its own background."""


def sources(folder: Path) -> list[Path]:
    """Return the sources of all diagrams in a folder."""
    return sorted(path for path in folder.iterdir() if path.suffix in COMMANDS)


def stamp(source: Path) -> str:
    """Return the comment that marks a picture as drawn from this source."""
    text = source.read_text("utf-8") + Path(__file__).read_text("utf-8")
    return f"<!-- Drawn by `make diagrams` from {source.name}: {hashlib.sha256(text.encode()).hexdigest()} -->"


def is_stale(source: Path) -> bool:
    """Return whether a source's picture is missing, or was drawn from another text."""
    picture = source.with_suffix(".svg")
    return not picture.exists() or stamp(source) not in picture.read_text("utf-8")


def draw(source: Path) -> None:
    """Write the picture of a source."""
    command = COMMANDS[source.suffix]
    if not shutil.which(command[0]):
        sys.exit(f"{source.name} needs the program {command[0]}: apt-get install graphviz plantuml")
    text = re.sub(r"(?m)^(digraph|@startuml).*", rf"\g<0>{STYLES[source.suffix]}", source.read_text("utf-8"))
    drawn = subprocess.run(command, input=text, stdout=subprocess.PIPE, encoding="utf-8", check=False)
    if drawn.returncode:
        sys.exit(f"{source.name}: {command[0]} could not draw it")
    _, opening, body = re.split(r"(<svg[^>]*>)", drawn.stdout, maxsplit=1)
    body = re.sub(r'font-family="[^"]*"', 'font-family="Helvetica,Arial,sans-serif" xml:space="preserve"', body)
    source.with_suffix(".svg").write_text(f"{opening}\n{stamp(source)}\n{BACKGROUND}{body}", "utf-8")


if __name__ == "__main__":
    for stale in filter(is_stale, sources(HERE)):
        draw(stale)
        print(f"drew {stale.stem}.svg")
