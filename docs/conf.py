"""How ``make docs`` builds the documentation: all code cells run, and an error or a dead link ends the build.

Each lesson gets a page on which it can be played without a server.
"""

import multiprocessing
import os
import re
import sys
from pathlib import Path

HERE = Path(__file__).parent
sys.path[:0] = [str(HERE), str(HERE.parent)]
os.environ["PYTHONPATH"] = os.pathsep.join([str(HERE.parent), os.environ.get("PYTHONPATH", "")])
os.environ["JUPYTER_PATH"] = str(HERE)  # its kernel starts without a warning about encryption

import navigation  # noqa: E402
from docutils import nodes  # noqa: E402
from links import dead_links  # noqa: E402
from sphinx.errors import ExtensionError  # noqa: E402

import simdfl  # noqa: E402
from simdfl.course.export import export_course  # noqa: E402
from simdfl.lab.export import runs_of_lesson, write_pages  # noqa: E402
from simdfl.lab.lessons import LESSONS  # noqa: E402

LAB = re.compile(r"http://127\.0\.0\.1:8700/(#(?:lesson|exercise)=(\d).*)")
"""Links to a lesson in a lab on the reader's own machine; on the site they lead to the lesson's own page."""

SPOKEN = {
    '<p class="caption" role="heading">': '<p class="caption" role="heading" aria-level="2">',
    '<aside class="sidebar-drawer">': '<aside class="sidebar-drawer" aria-label="All pages">',
    '<aside class="toc-drawer': '<aside aria-label="On this page" class="toc-drawer',
    "<pre>": '<pre tabindex="0">',
    "<pre style": '<pre tabindex="0" style',
    '<div class="table-wrapper': '<div tabindex="0" class="table-wrapper',
    '<div class="output text_html">': '<div tabindex="0" class="output text_html">',
    '"color: #7f7f7f; text-decoration-color: #7f7f7f"': '"opacity: .75"',
}
"""What the theme lacks for people who hear a page or use no mouse."""

STRIDE = 4
"""Neighbouring pages are spread over so many parts of the order of reading."""

project = "simdfl"
author = "The simdfl maintainers"
version = release = simdfl.__version__
html_title = "simdfl"
html_theme = "furo"
html_static_path = ["static"]
html_css_files = ["site.css"]
html_copy_source = False
html_show_sphinx = False
html_show_copyright = False

extensions = ["myst_nb", "sphinx_reredirects"]
redirects = navigation.redirects()
redirect_html_template_file = "redirect.html"
myst_enable_extensions = ["colon_fence"]
myst_heading_anchors = 4

nb_execution_mode = "force"
nb_execution_in_temp = True
nb_execution_raise_on_error = True
nb_execution_timeout = 600
nb_merge_streams = True


def setup(app):
    """Make the sidebar, put the lessons where they can be played, and check the built site."""

    def spread_notebooks(app, environment, names):
        """Mix the folders, as a reader gets consecutive pages, and most notebooks lie in one folder."""
        names[:] = [name for first in range(STRIDE) for name in names[first::STRIDE]]

    def add_sidebar(app, name, source):
        """Make the sidebar from the contents."""
        if name == "index":
            source[0] += navigation.toctrees(source[0])

    def tidy(app, page, name):
        """Take away the progress line of a run that is over: it is empty. Lead to lessons on this site."""
        for block in list(page.findall(nodes.literal_block)):
            if not block.astext().strip():
                block.parent.remove(block)
        for link in page.findall(nodes.reference):
            if found := LAB.fullmatch(link.get("refuri", "")):
                link["refuri"] = f"{'../' * name.count('/')}teach/lessons/lab-{found[2]}.html{found[1]}"
                link["classes"].append("play")

    def finish(app, error):
        """Write the lessons' pages and the course, and look for dead links."""
        if error or app.builder.name != "html":
            return
        site = Path(app.outdir)
        for page in site.rglob("*.html"):
            text = page.read_text(encoding="utf-8")
            for written, better in SPOKEN.items():
                text = text.replace(written, better)
            page.write_text(text, encoding="utf-8")
        lessons = site / "teach" / "lessons"
        write_pages({lessons / f"lab-{n}.html": (n, list(runs_of_lesson(n))) for n in LESSONS})
        export_course(site / "course")
        if dead := list(dead_links(site)):
            raise ExtensionError("dead links:\n" + "\n".join(dead))

    def end_readers(app, error):
        """Kill the other readers of a failed build: one that runs a notebook survives Sphinx's SIGTERM."""
        if error:
            for reader in multiprocessing.active_children():
                reader.kill()

    app.connect("build-finished", end_readers)
    app.connect("env-before-read-docs", spread_notebooks)
    app.connect("source-read", add_sidebar)
    app.connect("doctree-resolved", tidy)
    app.connect("build-finished", finish)
