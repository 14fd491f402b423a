"""Bind a user's parameters to a class or function, checked against its signature and annotations."""

import inspect
import math
import types
import typing
from annotationlib import Format
from collections.abc import Callable, Iterator, Mapping, Sequence
from contextlib import suppress
from functools import lru_cache, partial
from typing import Any

from pydantic import PydanticUserError, TypeAdapter, ValidationError

from simdfl.errors import UserError, nearest, place_of
from simdfl.inputs.named_files import NamedFile
from simdfl.inputs.quantities import QuantityError
from simdfl.inputs.sequences import as_lists
from simdfl.inputs.typed_values import read_typed, schema_of
from simdfl.plugins.references import Reference, plain
from simdfl.plugins.spelling import match

DATA_FILES = ("file", "test_file")


def bind[T](
    where: str, factory: Callable[..., T], params: Mapping[str, Any], given: Mapping[str, Any] | None = None
) -> T:
    """Call a class or function with a user's parameters, strictly.

    Parameters
    ----------
    where : str
        Key path of the parameters, for messages.
    factory : callable
        Its annotations are the allowed types. A constructor that takes ``**base`` and hands it on also offers the
        parameters of the class above it.
    params : mapping
        From the user. NumPy's numbers are taken for Python's, and the word inf for a number.
    given : mapping, optional
        Arguments that are not the user's business and are not offered to them.

    Raises
    ------
    UserError
        If a parameter is unknown, missing, of the wrong type, or refused by the factory; or if that does not take
        what is `given`.

    >>> bind("model", lambda width=3: width, {"widht": 4})
    Traceback (most recent call last):
    simdfl.errors.UserError: model: unknown parameter 'widht' (did you mean 'width'?); known parameters: width
    """
    given = given or {}
    try:
        with suppress(ValueError):  # what is built into Python can lack a signature
            signature_of(factory).bind_partial(**given)
    except TypeError:
        section = where.removesuffix(".params")
        raise UserError(f"{section}: {place_of(factory)} must take ({', '.join(given)})") from None
    offered = {key: value for key, value in parameters_of(factory).items() if key not in given}
    # simdfl's own readers take a file's content from memory, so it needs no copy on disk.
    is_ours = str(getattr(factory, "__module__", "")).startswith(("simdfl.data.", "simdfl.learning."))
    files = {
        key: params[key]
        for key in DATA_FILES
        if is_ours and key in offered and isinstance(params.get(key), NamedFile)
    }
    values = read_parameters(where, offered, {key: params[key] for key in params if key not in files}) | files
    _check_missing(where, offered, values)
    try:
        return factory(**given, **values)
    except (UserError, ValueError) as error:
        names_its_key = str(error).startswith(f"{where.partition('.')[0]}.")
        raise UserError(str(error) if names_its_key else f"{where}: {error}") from error
    except MemoryError as error:
        raise UserError(f"{where}: need more memory than this machine has ({error}); use smaller ones") from None


def bind_rest[T](
    where: str,
    function: Callable[..., T],
    params: Mapping[str, Any],
    first: Sequence[str],
    later: Sequence[str] = (),
) -> Callable[..., T]:
    """Return a function of the arguments `first`, with a user's parameters bound to those that follow.

    The arguments `later` are left to the caller, who gives them by name.

    Raises
    ------
    UserError
        If the function does not take so many arguments, or as :func:`bind`.
    """
    offered = parameters_of(function)
    if len(offered) < len(first):
        raise UserError(f"{where}: {place_of(function)} must take ({', '.join(first)})")
    rest = {key: offered[key] for key in list(offered)[len(first) :] if key not in later}
    values = read_parameters(where, rest, params)
    _check_missing(where, rest, values)
    return partial(function, **values)


def read_parameters(
    where: str, offered: Mapping[str, inspect.Parameter], params: Mapping[str, Any]
) -> dict[str, Any]:
    """Return a user's parameters as plain Python values, if all are offered and of the right types.

    Raises
    ------
    UserError
        For the first that is not.
    """
    values = {}
    for written, value in params.items():
        key = match(written, offered) or written
        if key != written and (key in params or key in values):
            raise UserError(f"{where}: {written!r} means {key!r}, which is given too; keep one")
        if key not in offered:
            listed = f"known parameters: {', '.join(offered)}" if offered else "there are none"
            raise UserError(f"{where}: unknown parameter {key!r}{nearest(key, offered)}; {listed}")
        values[key] = _value(f"{where}.{key}", value, offered[key])
    return values


def _check_missing(where: str, offered: Mapping[str, inspect.Parameter], given: Mapping[str, Any]) -> None:
    for key, parameter in offered.items():
        if parameter.default is parameter.empty and key not in given:
            raise UserError(f"{where}: parameter {key!r} is missing")


def signature_of(function: Callable[..., Any]) -> inspect.Signature:
    """Return the signature of a user's code, whose annotations may name what only a type checker imports."""
    return inspect.signature(function, annotation_format=Format.FORWARDREF)


@lru_cache(maxsize=512)
def parameters_of(factory: Callable[..., Any]) -> dict[str, inspect.Parameter]:
    """Return the named parameters of a class or function, annotated by types as far as these can be read."""
    if isinstance(factory, partial):
        left = list(parameters_of(factory.func).items())[len(factory.args) :]
        return {key: parameter for key, parameter in left if key not in factory.keywords}
    found: dict[str, inspect.Parameter] = {}
    for function, skipped in _constructors(factory):
        parameters = list(signature_of(function).parameters.values())[skipped:]
        hints = _type_hints(function)
        for parameter in parameters:
            if parameter.kind not in (parameter.VAR_POSITIONAL, parameter.VAR_KEYWORD):
                found.setdefault(parameter.name, parameter.replace(annotation=hints.get(parameter.name, Any)))
        if not any(parameter.kind is parameter.VAR_KEYWORD for parameter in parameters):
            break
    return found


def defaults_of(factory: Callable[..., Any]) -> dict[str, Any]:
    """Return the defaults of a class's or function's parameters, by name."""
    return {key: one.default for key, one in parameters_of(factory).items() if one.default is not one.empty}


def _constructors(factory: Any) -> Iterator[tuple[Any, int]]:
    """Yield what is called with the parameters, from the class itself upwards, and how many come before them."""
    if not isinstance(factory, type):
        yield factory, 0
        return
    for owner in factory.__mro__:
        if "__init__" in vars(owner) and owner is not object:
            yield vars(owner)["__init__"], 1


def _type_hints(function: Any) -> dict[str, Any]:
    try:
        return typing.get_type_hints(function)
    except NameError, TypeError, AttributeError:  # names that exist for a type checker only, or no annotations
        return {}


def _value(where: str, value: Any, parameter: inspect.Parameter) -> Any:
    """Return a parameter's value in Python's own types, if it has the annotated one."""
    value = plain(value.target if isinstance(value, Reference) else value)
    hint = parameter.annotation
    check = _checker(hint)
    if isinstance(value, str) and value == "inf" and float in (hint, *typing.get_args(hint)):
        return math.inf
    if check is None or _passes(check, value):
        return value
    try:
        typed = read_typed(as_lists(value), where, schema_of(hint))
    except QuantityError as error:
        raise UserError(f"{where}: {error}") from None
    if _passes(check, typed):
        return typed
    if typed == "inf" and float in (hint, *typing.get_args(hint)):
        return math.inf
    raise UserError(f"{where}: must be {in_words(hint)}, got {value!r}")


def _passes(check: TypeAdapter[Any], value: Any) -> bool:
    try:
        check.validate_python(value, strict=True)
    except ValidationError:
        return False
    return True


@lru_cache(maxsize=512)
def _checker(hint: Any) -> TypeAdapter[Any] | None:
    """Return what checks values of an annotated type; None for one that is its class's own business."""
    try:
        return TypeAdapter(hint)
    except PydanticUserError:
        return None


WORDS: dict[Any, str] = {
    bool: "true or false",
    int: "a whole number",
    float: "a number",
    str: "a text",
    type(None): "null",
}


def in_words(hint: Any) -> str:
    """Say what values an annotation allows.

    >>> in_words(float | None)
    'a number or null'
    """
    if typing.get_origin(hint) in (typing.Union, types.UnionType):
        return " or ".join(in_words(kind) for kind in typing.get_args(hint))
    if typing.get_origin(hint) is typing.Literal:
        return " or ".join(map(repr, typing.get_args(hint)))
    if hint in WORDS:
        return WORDS[hint]
    kinds = [WORDS[kind].removeprefix("a ") + "s" for kind in typing.get_args(hint) if kind in WORDS]
    return f"a list of {kinds[0]}" if len(kinds) == 1 else str(getattr(hint, "__name__", hint))
