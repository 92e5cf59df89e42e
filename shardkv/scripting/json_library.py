"""The cjson library: settings and Python bindings. The implementation is in ``cjson.lua``."""

from collections.abc import Callable
from functools import cached_property, partial
from typing import Any, Final

from . import arguments as lua
from .lua_functions import ArgumentFault, Crossing, outcome

_INT_MAX: Final = 0x7FFFFFFF
_DEFAULTS: Final = {
    b"sparse_convert": False, b"sparse_ratio": 2, b"sparse_safe": 10,
    b"encode_depth": 1000, b"decode_depth": 1000, b"precision": 14,
    b"encode_invalid": b"off", b"decode_invalid": True, b"keep_buffer": True, b"mark_arrays": False,
}  # fmt: skip


class JsonLibrary:
    """One instance of cjson: ``table`` has its functions. For ``compile_json`` see ``CompiledCalls.libraries``."""

    def __init__(self, crossing: Crossing, runtime: Any, null: Any, compile_json: Any) -> None:
        self._crossing, self._runtime, self._null, self._compile_json = crossing, runtime, null, compile_json
        self.settings = runtime.table_from(_DEFAULTS)
        self.table = runtime.table_from({b"null": null, b"_NAME": b"cjson", b"_VERSION": b"2.1.0"})
        functions: dict[bytes, Callable[..., Any]] = {
            b"encode": self.encode,
            b"decode": self.decode,
            b"new": self.new,
            b"encode_sparse_array": self.encode_sparse_array,
            b"encode_max_depth": partial(self._integer, b"encode_depth", 1, _INT_MAX),
            b"decode_max_depth": partial(self._integer, b"decode_depth", 1, _INT_MAX),
            b"encode_number_precision": partial(self._integer, b"precision", 1, 14),
            b"encode_keep_buffer": partial(self._switch, b"keep_buffer"),
            b"encode_invalid_numbers": self.encode_invalid_numbers,
            b"decode_invalid_numbers": partial(self._switch, b"decode_invalid"),
            b"decode_array_with_array_mt": partial(self._switch, b"mark_arrays"),
        }
        for name, function in functions.items():
            crossing.define(self.table, name, function)
        if compile_json is not None:
            compile_json(self.table, self.settings, null)

    @cached_property
    def _lua(self) -> tuple[Any, Any]:
        """The encoder and the decoder. Most interpreters never need them."""
        return self._crossing.load("cjson.lua", self._null, self.settings)

    def reset_settings(self) -> None:
        """Undo what scripts have set."""
        for name, value in _DEFAULTS.items():
            self.settings[name] = value

    def encode(self, *arguments: Any) -> Any:
        """JSON text of a value."""
        if len(arguments) != 1:
            raise ArgumentFault(1, b"expected 1 argument")
        encode, _ = self._lua
        return outcome(encode(arguments[0]))

    def decode(self, *arguments: Any) -> Any:
        """The value of a JSON text."""
        if len(arguments) != 1:
            raise ArgumentFault(1, b"expected 1 argument")
        _, decode = self._lua
        return outcome(decode(lua.text(arguments, 1)))

    def new(self, *_: Any) -> Any:
        """Another instance, with settings of its own."""
        return self._crossing.build(self._make_another, kept=1)

    def _make_another(self) -> Any:
        other = JsonLibrary(self._crossing, self._runtime, self._null, self._compile_json)
        # The table refers to the instance. Neither garbage collector could free a cycle through both languages.
        table, other.table = other.table, None
        return table

    def encode_sparse_array(self, *arguments: Any) -> tuple[Any, ...]:
        """Set whether sparse arrays become objects, and the ratio and length that make an array sparse."""
        given = self._given(arguments, 3)
        convert = self._choose(b"sparse_convert", given, (b"off", b"on"))
        ratio = self._limit(b"sparse_ratio", given, 2, 0, _INT_MAX)
        return convert, ratio, self._limit(b"sparse_safe", given, 3, 0, _INT_MAX)

    def encode_invalid_numbers(self, *arguments: Any) -> Any:
        """Set how infinities and NaN are encoded: as an error, literally, or as null."""
        given = self._given(arguments, 1)
        value = given[0]
        if value is not None:
            switched = {True: b"on", False: b"off"}.get(value) if type(value) is bool else None
            self.settings[b"encode_invalid"] = switched or lua.option(given, 1, (b"off", b"on", b"null"))
        return {b"off": False, b"on": True}.get(self.settings[b"encode_invalid"], b"null")

    def _integer(self, name: bytes, low: int, high: int, *arguments: Any) -> Any:
        return self._limit(name, self._given(arguments, 1), 1, low, high)

    def _switch(self, name: bytes, *arguments: Any) -> Any:
        return self._choose(name, self._given(arguments, 1), (b"off", b"on"))

    @staticmethod
    def _given(arguments: tuple[Any, ...], most: int) -> tuple[Any, ...]:
        if len(arguments) > most:
            raise ArgumentFault(most + 1, b"found too many arguments")
        return arguments + (None,) * (most - len(arguments))

    def _limit(self, name: bytes, given: tuple[Any, ...], place: int, low: int, high: int) -> Any:
        if given[place - 1] is not None:
            value = lua.c_int(lua.integer(given, place))
            if not low <= value <= high:
                # lua-cjson always blames the first argument.
                raise ArgumentFault(1, b"expected integer between %d and %d" % (low, high))
            self.settings[name] = value
        return self.settings[name]

    def _choose(self, name: bytes, given: tuple[Any, ...], options: tuple[bytes, bytes]) -> Any:
        value = given[0]
        if value is not None:
            self.settings[name] = value if type(value) is bool else lua.option(given, 1, options) == options[1]
        return self.settings[name]
