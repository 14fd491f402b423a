"""Binary formats that are given in place of a table or a text, each with a way that works."""

import re
from collections.abc import Collection

from simdfl.errors import UserError

IN_PYTHON = "and give the arrays or the DataFrame in Python, or save them with numpy.savez or as CSV"
AS_DATASET = "it can be learning.dataset with the name arrays; elsewhere, save it as CSV with numpy.savetxt"
UNTRUSTED = "which could run code and is never loaded; if you trust it, read it with"
BY_BEGINNING = {
    rb"MATLAB 7\.3|\x89HDF\r\n": f"an HDF5 file; read it with h5py, {IN_PYTHON}",
    rb"MATLAB 5\.0 MAT": f"a MATLAB file; read it with scipy.io.loadmat, {IN_PYTHON}",
    rb"CDF[\x01\x02\x05]": f"a NetCDF file; read it with xarray, {IN_PYTHON}",
    rb"SQLite format 3\0": f"an SQLite database; read it with pandas.read_sql, {IN_PYTHON}",
    rb"\x80\x02\x8a\nl\xfc\x9c": f"a file of torch.save, {UNTRUSTED} torch.load, {IN_PYTHON}",
    rb"\x80[\x02-\x05]": f"a pickle, {UNTRUSTED} pickle, {IN_PYTHON}",
    rb"\x93NUMPY": f"an array of NumPy; {AS_DATASET}",
    rb"ARROW1\0\0|\xff{4}..\0\0": f"an Arrow file; read it with pyarrow, {IN_PYTHON}",
    rb"\x89PNG|\xff\xd8\xff|GIF8[79]a|RIFF.{4}WEBP|II\*\0|MM\0\*|BM.{4}\0{4}": (
        "one image; for training data, name the folder that has a subfolder of images for each class"
    ),
    rb"\0\0[\x08\x09\x0b-\x0e][\x01-\x04]\0": (
        f"an IDX file; choose the data set mnist or fashion_mnist, or read it with numpy.frombuffer, {IN_PYTHON}"
    ),
    rb".{4}\0{4}\{\"": f"a safetensors file; read it with safetensors, {IN_PYTHON}",
    rb".{128}DICM": f"a DICOM file; read it with pydicom, {IN_PYTHON}",
    rb".{344}n[+i]1\0": f"a NIfTI file; read it with nibabel, {IN_PYTHON}",
    rb".{257}ustar[\0 ]": "a tar archive; unpack it, and name the folder of images or the files in it",
    rb"..\0{6}.{4}\n": f"a TFRecord file; read it with tf.data, {IN_PYTHON}",
}
BEGINNING_BYTES = 400


def refuse_other_format(content: bytes, name: str) -> None:
    """Refuse a file that begins as one of the known binary formats does.

    Raises
    ------
    UserError
        With the format and the cure.
    """
    beginning = content[:BEGINNING_BYTES]
    if b"\0" not in beginning and not beginning.startswith(b"\x80"):  # a text may hold any of these words
        return
    for pattern, what in BY_BEGINNING.items():
        if re.match(pattern, beginning, re.DOTALL):
            raise UserError(f"{name}: is {what}")


def refuse_other_archive(members: Collection[str], name: str) -> None:
    """Refuse a zip archive that is a format of its own; errors are :func:`refuse_other_format`'s."""
    if any(member.endswith("/data.pkl") for member in members):
        raise UserError(f"{name}: is a file of torch.save, {UNTRUSTED} torch.load, {IN_PYTHON}")
    if len(members) > 1 and all(member.endswith(".npy") for member in members):
        raise UserError(f"{name}: holds several arrays of NumPy; {AS_DATASET}")
