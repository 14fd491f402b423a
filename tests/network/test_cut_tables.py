"""A truncated table of latencies or devices loads as a shorter table, or is refused in one sentence."""

import gzip
import io

import numpy as np
import pandas as pd
import pytest

from simdfl.errors import UserError
from simdfl.network.device_tables import as_table, read_devices
from simdfl.network.latency_tables import one_way, read_latencies

TABLES = {
    "pairs": "from,to,rtt_ms\nKöln,b,90\nKöln,c,12.5\nb,c,7\n",
    "matrix": "rtt (ms),a,b,c\na,0,10,20\nb,10,0,30\nc,20,30,0\n",
    "devices": 'peer,speed,uplink_mbps,offline\n0,1.5,5,"10-40; 90-"\n1,2,20,\n',
}


def npy(text):
    np.save(file := io.BytesIO(), np.ones((3, 3)))
    return file.getvalue()


FORMS = {
    "text": str.encode,
    "utf-16": lambda text: text.encode("utf-16"),
    "gzip": lambda text: gzip.compress(text.encode()),
    "parquet": lambda text: pd.read_csv(io.StringIO(text)).to_parquet(),
    "npy": npy,
}


def read(table, raw):
    return read_devices(as_table(raw, "it")) if table == "devices" else one_way(read_latencies(raw, "it"), None)


@pytest.mark.parametrize("form", FORMS)
@pytest.mark.parametrize("table", TABLES)
def test_a_truncated_table_loads_or_is_refused_in_one_line_that_names_it(table, form):
    content, sentences = FORMS[form](TABLES[table]), []
    ends = range(0, len(content), 1 + len(content) // 150)
    for end in ends:
        try:
            read(table, content[:end])
        except UserError as error:
            sentences.append(str(error))
    assert all(sentence.startswith("it") and "\n" not in sentence for sentence in sentences)
    assert len(sentences) >= (1 if form in ("text", "utf-16") else len(ends))
