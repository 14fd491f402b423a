"""The placeholders that solc leaves in bytecode for the addresses of external libraries.

A placeholder has the 40 characters of an address. Until solc 0.5, and in Truffle and Brownie, it holds the
library's name; since then it holds a hash of ``source:Name``.
"""

import re
from collections import Counter
from collections.abc import Iterable, Mapping
from typing import Any

from simdfl.crypto.hashing import keccak256

PLACEHOLDER = re.compile(r"__.{36}__")
REMARK = re.compile(r"^// .* -> (.*)$", re.MULTILINE)
"""The line with which a ``.bin`` file explains a placeholder."""


def short_name(name: str) -> str:
    """Return a contract's name without its source.

    >>> short_name("contracts/Lib.sol:Half"), short_name("src/Counter.vy")
    ('Half', 'Counter')
    """
    return re.split(r"[:/\\]", name)[-1].removesuffix(".vy")


def _hashed(name: str) -> str:
    return f"__${keccak256(name.encode(errors='replace')).hex()[:34]}$__"


def _plain(name: str) -> str:
    return f"__{name[:36]:_<36}__"


def with_names(code: str, known: Iterable[str] = (), references: Any = None) -> str:
    """Return bytecode in hexadecimal whose placeholders hold their libraries' short names, where that is clear.

    Parameters
    ----------
    known : iterable of str
        Contracts that may be among the libraries, as ``source:Name``.
    references : object
        An artifact's ``linkReferences``: by source and name as solc writes them, or ethPM's list of offsets.
    """
    names = {*known, *REMARK.findall(code)}
    code = REMARK.sub("", code).strip().removeprefix("0x").removeprefix("0X")
    if isinstance(references, Mapping):
        names |= {f"{source}:{name}" for source, of in references.items() if isinstance(of, dict) for name in of}
    for reference in references if isinstance(references, list) else ():
        code = _with_placeholders(code, reference)
    used = set(PLACEHOLDER.findall(code))
    meant = [(form, short_name(name)) for name in names for form in (_hashed(name), _plain(name)) if form in used]
    counts = Counter(part for pair in meant for part in pair)
    for form, name in meant:
        if counts[form] == counts[name] == 1:
            code = code.replace(form, _plain(name))
    return code


def _with_placeholders(code: str, reference: Any) -> str:
    """Return bytecode with placeholders where ethPM has zeros."""
    match reference:
        case {"name": str(name), "offsets": list(offsets)} if all(
            isinstance(offset, int) and 0 <= 2 * offset <= len(code) - 40 for offset in offsets
        ):
            for offset in offsets:
                code = code[: 2 * offset] + _plain(short_name(name)) + code[2 * offset + 40 :]
            return code
    raise ValueError(f"the link reference {reference!r:.80} is malformed; give the compiler's own")


def links_in(code: str) -> dict[int, str]:
    """Return the placeholders in the result of :func:`with_names`, by their offsets in bytes."""
    return {found.start() // 2: found[0] for found in PLACEHOLDER.finditer("".join(code.split()))}


def linked(code: bytes, links: Mapping[int, str], addresses: Mapping[str, bytes]) -> bytes:
    """Return bytecode in which each library has the address of the contract with its name.

    Raises
    ------
    ValueError
        If there is no such contract.
    """
    by_form = {form: address for name, address in addresses.items() for form in (_hashed(name), _plain(name))}
    result = bytearray(code)
    for offset, placeholder in links.items():
        name = short_name(placeholder[2:].rstrip("_"))
        address = by_form.get(placeholder) or addresses.get(name)
        if address is None:
            wanted = "as 'File.sol:Name', with the path given to solc" if name.startswith("$") else "by that name"
            raise ValueError(f"it needs the library {name}; add that to contracts {wanted}")
        result[offset : offset + len(address)] = address
    return bytes(result)
