"""Downloads that are cut or asked for twice, and published data in another packing."""

from __future__ import annotations

import bz2
import gzip
import hashlib
import io
import lzma
import sys
import threading
import urllib.request
import zipfile
from concurrent.futures import ThreadPoolExecutor
from dataclasses import replace
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from pathlib import Path

import pytest

from simdfl.data.files.published_files import PublishedFile, find_copy, obtain, provide
from simdfl.errors import UserError
from simdfl.execution import scenarios
from simdfl.learning.datasets import DOWNLOADED, load_dataset
from simdfl.rng import Rng
from simdfl.scenario import load
from tests.data.loaders.data_files import cifar

CONTENT = bytes(range(256)) * 1000
SUM = hashlib.md5(CONTENT).hexdigest()
PACKED = PublishedFile("set/train-images.gz", "", "md5", "0", {"train-images": SUM}, ("Other/raw",))


class Server(BaseHTTPRequestHandler):
    """Sends the content, its first answer only in part if told so."""

    def do_GET(self):
        server, wanted = self.server, self.headers.get("Range")
        server.asked.append(wanted)
        start = int(wanted[6:-1]) if wanted and server.resumes else 0
        self.send_response(206 if start else 200)
        self.send_header("Content-Length", str(len(CONTENT) - start))
        self.end_headers()
        self.wfile.write(CONTENT[start : server.cut if len(server.asked) == 1 else None])

    def log_message(self, *words):
        pass


@pytest.fixture
def server():
    with ThreadingHTTPServer(("127.0.0.1", 0), Server) as server:
        server.asked, server.cut, server.resumes = [], None, True
        server.file = PublishedFile("a.bin", f"http://127.0.0.1:{server.server_port}/a.bin", "md5", SUM)
        thread = threading.Thread(target=server.serve_forever, args=(0.01,))
        thread.start()
        yield server
        server.shutdown()
        thread.join()


@pytest.mark.parametrize("resumes", [True, False])
def test_a_cut_download_is_one_sentence_and_goes_on(server, tmp_path, resumes):
    server.cut, server.resumes = 100_000, resumes
    with pytest.raises(UserError, match="was cut"):
        obtain("key", server.file, tmp_path)
    assert obtain("key", server.file, tmp_path) == CONTENT
    assert server.asked == [None, "bytes=100000-"]
    assert [path.name for path in tmp_path.iterdir()] == ["a.bin"]


def test_many_at_once_download_once(server, tmp_path):
    with ThreadPoolExecutor(4) as pool:
        assert set(pool.map(lambda _: obtain("key", server.file, tmp_path), range(4))) == {CONTENT}
    assert server.asked == [None]
    assert [path.name for path in tmp_path.iterdir()] == ["a.bin"]


def test_a_run_downloads_before_it_starts_a_worker(server, tmp_path, monkeypatch):
    monkeypatch.setenv("SIMDFL_DATA", str(tmp_path))
    monkeypatch.setitem(DOWNLOADED, "digits", (server.file,))
    monkeypatch.setattr(scenarios, "_run_in_workers", lambda *given: list(server.asked))
    assert scenarios.run_scenarios(dict.fromkeys("ab", load("quick").scenario)) == [None]


def test_macos_is_not_asked_for_its_proxies(server, tmp_path, monkeypatch):
    monkeypatch.setattr(sys, "platform", "darwin")
    monkeypatch.setattr(urllib.request, "getproxies", lambda: pytest.fail("unsafe after a fork"))
    assert obtain("key", server.file, tmp_path) == CONTENT


def zipped(content):
    raw = io.BytesIO()
    with zipfile.ZipFile(raw, "w") as archive:
        archive.writestr("readme", b"text")
        archive.writestr("images", content)
    return raw.getvalue()


@pytest.mark.parametrize(
    ("name", "pack"),
    [
        ("set/train-images.gz", gzip.compress),
        ("set/train-images", bytes),
        ("train.images.bz2", bz2.compress),
        ("Other/raw/train-images.xz", lzma.compress),
        ("train-images.zip", zipped),
        ("train-images.tar.gz", lambda content: cifar({"images": content})),
    ],
)
def test_a_copy_is_recognised_by_its_content(tmp_path, name, pack):
    path = tmp_path / name
    path.parent.mkdir(parents=True, exist_ok=True)
    path.write_bytes(pack(CONTENT))
    assert find_copy(PACKED, tmp_path) == {"train-images": CONTENT}
    provide("key", PACKED, tmp_path)  # there is no address to download it from
    assert find_copy(replace(PACKED, members={**PACKED.members, "labels": "1"}), tmp_path) is None
    for other in (pack(CONTENT[1:]), pack(CONTENT)[:50]):
        path.write_bytes(other)
        assert find_copy(PACKED, tmp_path) is None


@pytest.mark.extended
@pytest.mark.skipif(not Path("/usr/share/datasets/fashion-mnist").is_dir(), reason="needs dataset-fashion-mnist")
def test_debians_fashion_mnist_is_the_published_one(tmp_path, monkeypatch):
    monkeypatch.setenv("SIMDFL_DATA", str(tmp_path))
    data = load_dataset("fashion_mnist", {"n_train": 10}, Rng(1).stream("dataset"))
    assert (data.name, data.y_test[:5].tolist()) == ("fashion_mnist", [9, 2, 1, 1, 6])
