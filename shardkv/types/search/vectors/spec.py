"""The definition of a VECTOR field: what follows the word VECTOR in FT.CREATE."""

from dataclasses import dataclass
from typing import Any, Final, NamedTuple

from ....errors import ReplyError
from ....resp.replies import Reply, Simple
from ..arguments import Arguments, shown
from .elements import ELEMENTS, METRICS, element_size

SVS: Final = "SVS-VAMANA"
COMPRESSIONS: Final = ("NO_COMPRESSION", "LVQ8", "LVQ4", "LVQ4x4", "LVQ4x8", "LeanVec4x8", "LeanVec8x8")
HNSW_COMPRESSIONS: Final = ("NO_COMPRESSION", "SQ8")
_LARGEST: Final = (1 << 63) - 1


class _Parameter(NamedTuple):
    """``label``: its name in errors. It is one of ``choices``, or else a number within the bounds."""

    label: str
    default: Any = None
    low: int = 1
    high: int = _LARGEST
    choices: tuple[str, ...] = ()


_REQUIRED: Final = {
    "TYPE": _Parameter("type", choices=ELEMENTS),
    "DIM": _Parameter("dim", high=1 << 24),
    "DISTANCE_METRIC": _Parameter("metric", choices=METRICS),
}
_SIZING: Final = {"INITIAL_CAP": _Parameter("initial cap", 1024, low=0), "BLOCK_SIZE": _Parameter("blocksize", 1024)}
_PARAMETERS: Final = {
    "FLAT": _REQUIRED | _SIZING,
    "HNSW": {
        **_REQUIRED,
        **_SIZING,
        "M": _Parameter("m", 16),
        "EF_CONSTRUCTION": _Parameter("efConstruction", 200),
        "EF_RUNTIME": _Parameter("efRuntime", 10),
        "EPSILON": _Parameter("epsilon", 0.01),
        "COMPRESSION": _Parameter("compression", HNSW_COMPRESSIONS[0], choices=HNSW_COMPRESSIONS),
        "TRAINING_THRESHOLD": _Parameter("training threshold", 10240, low=0, high=102400),
    },
    SVS: {
        **_REQUIRED,
        "TYPE": _Parameter("type", choices=("FLOAT32", "FLOAT16")),
        "GRAPH_MAX_DEGREE": _Parameter("graph max degree", 32),
        "CONSTRUCTION_WINDOW_SIZE": _Parameter("construction window size", 200),
        "SEARCH_WINDOW_SIZE": _Parameter("search window size", 10),
        "EPSILON": _Parameter("epsilon", 0.01),
        "COMPRESSION": _Parameter("compression", COMPRESSIONS[0], choices=COMPRESSIONS),
        "TRAINING_THRESHOLD": _Parameter("training threshold", 10240),
        "REDUCE": _Parameter("reduce", 0),
    },
}


@dataclass(frozen=True)
class VectorSpec:
    """An algorithm and the parameters that were given for it. ``spec["M"]`` is a parameter or its default."""

    algorithm: str
    given: dict[str, Any]

    def __getitem__(self, name: str) -> Any:
        return self.given.get(name, _PARAMETERS[self.algorithm][name].default)

    @property
    def size(self) -> int:
        """Bytes per vector."""
        return int(self["DIM"]) * element_size(self["TYPE"])

    @property
    def asks_for_sq8(self) -> bool:
        """Whether SQ8 was given. The vectors are kept uncompressed nevertheless."""
        return self.given.get("COMPRESSION") == "SQ8"

    def graph_parameters(self) -> tuple[int, int, int]:
        """M, EF_CONSTRUCTION and EF_RUNTIME of the HNSW graph, which also serves SVS-VAMANA."""
        if self.algorithm == SVS:
            return max(2, self["GRAPH_MAX_DEGREE"] // 2), self["CONSTRUCTION_WINDOW_SIZE"], self["SEARCH_WINDOW_SIZE"]
        return self["M"], self["EF_CONSTRUCTION"], self["EF_RUNTIME"]

    def words(self) -> list[bytes]:
        """The arguments that ``parse_vector`` reads back, without those that have no effect."""
        changed = (name for name, parameter in _PARAMETERS[self.algorithm].items() if self[name] != parameter.default)
        pairs = [word for name in changed if name not in _SIZING for word in (name, self[name])]
        return [str(word).encode() for word in (self.algorithm, len(pairs), *pairs)]

    def info(self) -> dict[str, Reply]:
        """The attributes that FT.INFO shows."""
        found = {
            "algorithm": self.algorithm,
            "data_type": self["TYPE"],
            "dim": self["DIM"],
            "distance_metric": self["DISTANCE_METRIC"],
        }
        if self.algorithm == "HNSW":
            found |= {"M": self["M"], "ef_construction": self["EF_CONSTRUCTION"]}
            if self.asks_for_sq8:
                found |= {"compression": "SQ8", "training_threshold": self["TRAINING_THRESHOLD"], "compressed": "no"}
        elif self.algorithm == SVS:
            names = ["GRAPH_MAX_DEGREE", "CONSTRUCTION_WINDOW_SIZE", "COMPRESSION"]
            if self["COMPRESSION"] != COMPRESSIONS[0]:
                names.append("TRAINING_THRESHOLD")
            found |= {name.lower(): self[name] for name in names}
            if self["COMPRESSION"].startswith("LeanVec"):
                found["reduced_dim"] = self["REDUCE"] or self["DIM"] // 2
        return {name: Simple(value) if isinstance(value, str) else value for name, value in found.items()}


def parse_vector(args: Arguments) -> VectorSpec:
    """Read ``algorithm count name value ...``."""
    algorithm = _choice(args, "vector similarity algorithm", tuple(_PARAMETERS))
    count = args.integer("vector similarity number of parameters")
    if count % 2:
        raise ReplyError(
            f"Bad number of arguments for vector similarity index: got {count} but expected even number as algorithm "
            "parameters (should be submitted as named arguments)"
        )
    given = {}
    for read in range(0, count, 2):
        if not args:
            raise ReplyError(f"Expected {count} parameters but got {read}")
        word = shown(args.word(algorithm))
        parameter = _PARAMETERS[algorithm].get(word.upper())
        if parameter is None:
            raise ReplyError(f"Bad arguments for algorithm {algorithm}: {word}")
        given[word.upper()] = _value(args, f"vector similarity {algorithm} index {parameter.label}", parameter)
    for name in _REQUIRED:
        if name not in given:
            raise ReplyError(
                f"Missing mandatory parameter: cannot create {algorithm} index without specifying {name} argument"
            )
    spec = VectorSpec(algorithm, given)
    if spec.asks_for_sq8 and given["TYPE"] not in ("FLOAT32", "FLOAT16"):
        raise ReplyError("COMPRESSION SQ8 needs the TYPE FLOAT32 or FLOAT16")
    if algorithm == "HNSW" and "TRAINING_THRESHOLD" in given and not spec.asks_for_sq8:
        raise ReplyError("TRAINING_THRESHOLD needs COMPRESSION SQ8")
    return spec


def _value(args: Arguments, what: str, parameter: _Parameter) -> str | float:
    if parameter.choices:
        return _choice(args, what, parameter.choices)
    if not isinstance(parameter.default, float):
        return args.integer(what, parameter.low, parameter.high)
    number = args.real(what)
    if not number >= 0:
        raise ReplyError(f"Bad arguments for {what}: Value is outside acceptable bounds")
    return number


def _choice(args: Arguments, what: str, choices: tuple[str, ...]) -> str:
    word = shown(args.word(what)).upper()
    for choice in choices:
        if choice.upper() == word:
            return choice
    raise ReplyError(f"Bad arguments for {what}: Unknown argument")
