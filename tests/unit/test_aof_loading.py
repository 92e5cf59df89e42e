"""Loading the AOF: what is executed, truncated or refused."""

from pathlib import Path
from random import Random

import pytest
from shardkv_node.disk import aof_loading
from shardkv_node.disk.aof_files import AofFolder
from shardkv_node.disk.aof_loading import AofLoader
from shardkv_node.disk.durable_files import Disk
from shardkv_node.disk.loading import LoadFault

from shardkv.config import Config
from shardkv.engine.fast_path import make_fast_path
from shardkv.keyspace.slots import key_slot
from shardkv.persist.aof.checking import FileCheck
from shardkv.persist.aof.checksums import RunningChecksum
from shardkv.persist.aof.marks import MarkWriter, ResumePoint
from shardkv.persist.aof.records import encode
from shardkv.persist.rdb.opcodes import VALKEY_PATH_HASH, VERSION_VALKEY_READ
from shardkv.persist.rdb.payload import sealed
from tests.support.engine_client import EngineClient

NAME = "appendonly.aof"
SET_A = encode([[b"SET", b"a", b"1"]])
SET_B = encode([[b"SET", b"b", b"2"]])
MULTI = encode([[b"MULTI"]])
EXEC = encode([[b"EXEC"]])


class Log:
    """An AOF on disk, made of the contents of its files: a base, then increments."""

    compiled = False  #: loaded by the compiled data plane, if there is one

    def __init__(self, folder: Path, *parts: bytes) -> None:
        self.told: list[str] = []
        self.folder = folder / "appendonlydir"
        self.folder.mkdir(exist_ok=True)
        lines = []
        for number, content in enumerate(parts):
            name = f"{NAME}.{number}.incr.aof" if number else f"{NAME}.1.base.aof"
            (self.folder / name).write_bytes(content)
            lines.append(f"file {name} seq {number or 1} type {'i' if number else 'b'}\n")
        (self.folder / f"{NAME}.manifest").write_text("".join(lines))

    def load(self, config: Config | None = None, *, follows: bool = False) -> EngineClient:
        """An engine with what is in the log; ``follows``: that of a replica. Raises LoadFault."""
        kv = EngineClient(config=config)
        kv.engine.readiness.is_replica = follows
        files = AofFolder(self.folder, NAME, Disk(), lambda level, text: self.told.append(text))
        files.read()
        fast_path = make_fast_path(kv.engine, None, kv.engine.time.stopwatch) if self.compiled else None
        self.loader = AofLoader(
            kv.engine, files, Disk(), lambda level, text: self.told.append(text), fast_path=fast_path
        )
        for _ in self.loader.steps():
            pass
        return kv

    def file(self, number: int) -> bytes:
        """The bytes of an increment, or (0) of the base."""
        return (self.folder / (f"{NAME}.{number}.incr.aof" if number else f"{NAME}.1.base.aof")).read_bytes()


@pytest.fixture(autouse=True, params=["plain", "compiled"])
def data_plane(request: pytest.FixtureRequest, monkeypatch: pytest.MonkeyPatch) -> None:
    """Run every test on both data planes."""
    monkeypatch.setattr(Log, "compiled", request.param == "compiled")


def _refused(log: Log, config: Config | None = None) -> str:
    with pytest.raises(LoadFault) as raised:
        log.load(config)
    text = str(raised.value)
    assert "\n" not in text
    return text


def test_files_are_loaded_in_order(tmp_path: Path) -> None:
    log = Log(tmp_path, SET_A, encode([[b"APPEND", b"a", b"2"]]), encode([[b"APPEND", b"a", b"3"]]))
    assert log.load()("GET", "a") == "123"


def test_nothing_expires_before_the_log_says_so(tmp_path: Path) -> None:
    at = b"%d" % (1_000)
    commands = [
        [b"SET", b"k", b"1", b"PXAT", at],
        [b"APPEND", b"k", b"2"],
        [b"PERSIST", b"k"],
        [b"SET", b"gone", b"1"],
        [b"PEXPIREAT", b"gone", at],
        [b"HSET", b"h", b"f", b"1"],
        [b"HPEXPIREAT", b"h", at, b"FIELDS", b"1", b"f"],
        [b"HINCRBY", b"h", b"f", b"1"],
        [b"HPERSIST", b"h", b"FIELDS", b"1", b"f"],
    ]
    kv = Log(tmp_path, encode(commands)).load()
    assert kv("GET", "k") == "12"
    assert kv("GET", "gone") is None
    assert kv("HGET", "h", "f") == "2"


def test_commands_of_older_servers_that_wait_do_not(tmp_path: Path) -> None:
    kv = Log(tmp_path, encode([[b"BLPOP", b"l", b"0"], [b"RPUSH", b"l", b"x"]])).load()
    assert kv("LRANGE", "l", 0, -1) == ["x"]


def test_scripts_in_old_aofs_run_in_the_selected_database_despite_write_restrictions(tmp_path: Path) -> None:
    """Before Redis 7, an AOF held the scripts themselves. They must replay on a replica, despite min-replicas-to-write,
    and in the AOF's database rather than that of a script that calls DEBUG LOADAOF."""
    script = [b"EVAL", b"return redis.call('INCRBY', KEYS[1], 7)", b"1", b"k"]
    flagged = [b"EVAL", b"#!lua\nreturn redis.call('INCR', KEYS[1])", b"1", b"k"]
    log = Log(tmp_path, encode([[b"SELECT", b"9"], script, script, flagged, [b"MULTI"], script, [b"EXEC"]]))
    config = Config()
    config.assign(Config.min_replicas_to_write, 3)
    for follows in (False, True):
        kv = log.load(config, follows=follows)
        assert not [line for line in log.told if "refused" in line]
        kv.engine.readiness.is_replica = False
        assert kv("DBSIZE") == 0
        kv("SELECT", 9)
        assert kv("GET", "k") == "22"


def test_a_refused_command_is_logged_and_skipped(tmp_path: Path) -> None:
    log = Log(tmp_path, SET_A + encode([[b"LPUSH", b"a", b"x"]] * 5) + SET_B)
    assert log.load()("MGET", "a", "b") == ["1", "2"]
    assert sum("WRONGTYPE" in line for line in log.told) == 3
    assert "5 commands of the AOF file appendonly.aof.1.base.aof were refused in total" in log.told
    config = Config()
    config.assign(Config.propagation_error_behavior, "panic")
    assert "command 'lpush' failed reading the append only file" in _refused(log, config)


@pytest.mark.parametrize("size", range(1, len(MULTI + SET_B + EXEC), 3))
def test_a_log_that_ends_anywhere_in_a_transaction_is_cut_before_it(tmp_path: Path, size: int) -> None:
    log = Log(tmp_path, b"", SET_A + (MULTI + SET_B + EXEC)[:size])
    assert log.load()("KEYS", "*") == ["a"]
    assert log.file(1) == SET_A
    assert f"Truncating the AOF {NAME}.1.incr.aof at offset {len(SET_A)}" in log.told
    assert log.load()("KEYS", "*") == ["a"]


@pytest.mark.parametrize("size", range(1, len(SET_B), 4))
def test_a_torn_tail_is_refused_where_that_is_asked_for(tmp_path: Path, size: int) -> None:
    config = Config()
    config.assign(Config.aof_load_truncated, False)
    log = Log(tmp_path, b"", SET_A + SET_B[:size])
    assert f"(at offset {len(SET_A)})" in _refused(log, config)
    assert log.file(1) == SET_A + SET_B[:size]


@pytest.mark.parametrize(
    ("damage", "told"),
    [
        (b"garbage", "expected '*' and a number, found b'garbage*3' (at offset {end})"),
        (encode([[b"NOSUCH", b"1"]]), "Unknown command 'NOSUCH' reading the append only file {path} (at offset {end})"),
        (encode([[b"SELECT", b"x"]]), "Unknown database x reading"),
        (MULTI + encode([[b"NOSUCH"]]) + EXEC, "Unknown command 'NOSUCH'"),
        (SET_B.replace(b"$1\r\n2", b"$1\r\n22"), "a bulk string of 1 bytes is not terminated"),
        (
            SET_B.replace(b"$1\r\n2", b"$9999\r\n2"),
            "a command is longer than the file, though whole commands follow it",
        ),
    ],
)
def test_a_damaged_middle_is_refused_with_its_place_and_left_alone(tmp_path: Path, damage: bytes, told: str) -> None:
    log = Log(tmp_path, b"", SET_A + damage + SET_A)
    assert told.format(end=len(SET_A), path=log.folder / f"{NAME}.1.incr.aof") in _refused(log)
    assert log.file(1) == SET_A + damage + SET_A


@pytest.mark.parametrize("command", ["SELECT 99", "MOVE a 99", "COPY a b DB 99 REPLACE", "SWAPDB 99 0", "snapshot"])
def test_a_missing_database_is_no_damage_and_names_the_option(tmp_path: Path, command: str) -> None:
    snapshot = b"REDIS0011\xfe\x40\x63\x00\x01k\x01v\xff" + bytes(8)
    log = Log(tmp_path, snapshot if command == "snapshot" else SET_A + encode([command.encode().split()]))
    told = _refused(log)
    assert "set the option databases to at least 100" in told
    assert "--fix" not in told
    config = Config()
    config.assign(Config.databases, 100)
    log.load(config)


def test_a_torn_tail_of_a_file_that_is_not_the_last_is_damage(tmp_path: Path) -> None:
    log = Log(tmp_path, b"", SET_A + SET_B[:-3], SET_A)
    assert "is not the last one" in _refused(log)
    assert log.file(1) == SET_A + SET_B[:-3]


def test_a_file_that_is_missing_is_named(tmp_path: Path) -> None:
    log = Log(tmp_path, SET_A, SET_B)
    (log.folder / f"{NAME}.1.incr.aof").unlink()
    assert f"{NAME}.1.incr.aof cannot be read: No such file or directory" in _refused(log)


def test_a_manifest_that_makes_no_sense_is_refused_with_its_line(tmp_path: Path) -> None:
    log = Log(tmp_path, SET_A, SET_B)
    manifest = log.folder / f"{NAME}.manifest"
    manifest.write_text(manifest.read_text().replace("type i", "type x"))
    assert "is invalid: line 2: Unknown AOF file type x" in _refused(log)


def test_a_snapshot_whose_sum_is_wrong_is_refused(tmp_path: Path) -> None:
    log = Log(tmp_path, b"REDIS0010\xff" + bytes(range(1, 9)), SET_B)
    assert "The RDB preamble of the AOF file" in _refused(log)


def test_commands_may_follow_a_snapshot_in_the_same_file(tmp_path: Path) -> None:
    log = Log(tmp_path, b"REDIS0010\xfe\x00\x00\x01k\x01v\xff" + bytes(8) + SET_A, SET_B)
    assert sorted(log.load()("KEYS", "*")) == ["a", "b", "k"]


def test_a_single_file_of_an_older_redis_is_taken_in(tmp_path: Path) -> None:
    log = Log(tmp_path)
    (log.folder / f"{NAME}.manifest").unlink()
    (tmp_path / NAME).write_bytes(SET_A)
    assert log.load()("GET", "a") == "1"
    assert not (tmp_path / NAME).exists()
    assert (log.folder / NAME).read_bytes() == SET_A
    (log.folder / NAME).rename(tmp_path / NAME)  # as if the node had ended in between
    assert log.load()("GET", "a") == "1"


def _flip(log: Log, place: int, bit: int) -> bytes:
    """Flip a bit of the first increment; its bytes before."""
    path = log.folder / f"{NAME}.1.incr.aof"
    whole = path.read_bytes()
    damaged = bytearray(whole)
    damaged[place] ^= 1 << bit
    path.write_bytes(damaged)
    return whole


@pytest.mark.parametrize("flips", [40, pytest.param(3000, marks=pytest.mark.long)])
def test_a_flipped_bit_is_refused_or_leaves_every_command_there(tmp_path: Path, seed: int, flips: int) -> None:
    commands = [[b"SET", b"key:%d" % number, b"value:%d" % number] for number in range(30)]
    log = Log(tmp_path, b"", encode(commands), SET_A)
    rng = Random(seed)
    size = len(log.file(1))
    for _ in range(flips):
        whole = _flip(log, rng.randrange(size), rng.randrange(8))
        try:
            kv = log.load()
        except LoadFault:
            pass  # refused, which loses nothing
        else:
            # Every command was executed. A key or value may differ, since the AOF has no checksum.
            assert kv("DBSIZE") >= 30 or "refused" in " ".join(log.told)
        (log.folder / f"{NAME}.1.incr.aof").write_bytes(whole)


@pytest.mark.parametrize("step", [29, 1 << 18])
def test_a_cut_file_has_the_offset_of_its_last_whole_round(tmp_path: Path, monkeypatch, step: int) -> None:
    """The compiled data plane leaves some of these rounds to the reader. One value looks like annotations."""
    monkeypatch.setattr(aof_loading, "STEP_BYTES", step)
    count = encode([[b"INCR", b"n"]])
    rounds = [
        count,
        MULTI + SET_A + count + EXEC,
        count,
        MULTI + encode([[b"SWAPDB", b"1", b"2"]]) + count + EXEC,
        encode([[b"SET", b"a", b"\nEXEC\r\n#W:0999\r\n#W:0999"]]) + count,
        encode([[b"RPUSH", b"list", *[b"#"] * 600]]) + count,
        MULTI + encode([[b"SELECT", b"1"]]) + SET_B + encode([[b"SELECT", b"0"]]) + count + EXEC,
    ]
    data, writer = b"", MarkWriter()
    for number, (commands, following) in enumerate(zip(rounds, [*rounds[1:], count], strict=True), 1):
        point = ResumePoint("a" * 40, number, 0)
        data += commands + writer.marks(number, point)
        for tail in (b"", following[:9], MULTI + count, SET_B):
            log = Log(tmp_path, b"", data + tail)
            assert log.load()("GET", "n") == str(number)
            assert log.loader.marks.written == number
            assert log.loader.is_intact == (tail in (b"", SET_B))
            if log.loader.is_intact:
                assert log.loader.marks.point == (None if tail else point)


def test_a_command_may_have_as_many_words_as_a_request(tmp_path: Path) -> None:
    log = Log(tmp_path, b"", SET_A + b"*1100000\r\n$3\r\nDEL\r\n" + b"$1\r\na\r\n" * 1000)
    assert log.load()("GET", "a") == "1"
    assert log.file(1) == SET_A  # the rest is an incomplete command, not a damaged one


def test_a_resume_point_holds_only_for_the_exact_bytes_of_all_files(tmp_path: Path) -> None:
    checksum, marks, point = RunningChecksum(), MarkWriter(), ResumePoint("a" * 40, 2, 0)
    checksum.add(SET_A)
    checksum.end_file()
    first = checksum.annotated(SET_B + marks.marks(1, point._replace(offset=1)))
    last = checksum.annotated(SET_A + marks.marks(2, point))
    config = Config()
    config.assign(Config.cluster_enabled, True)

    def point_of(*parts: bytes) -> ResumePoint | None:
        log = Log(tmp_path, *parts)
        log.load(config)
        return log.loader.point

    assert point_of(SET_A, first + last) == point_of(SET_A, first + last, b"") == point
    assert point_of(SET_A, first) == point._replace(offset=1)
    assert point_of(SET_B, first + last) is None
    assert point_of(SET_A, first.replace(SET_B, SET_A) + last) is None
    assert point_of(SET_A, first.replace(SET_B, b"") + last) is None
    assert point_of(SET_A, first + last[: last.index(b"#C:")]) is None  # as version 0.5 writes it


@pytest.mark.parametrize("zeros", [1, 700, 300_000])
@pytest.mark.parametrize("torn", [b"", b"*", SET_A[:-3], SET_A[:-1], b"#TS:17", MULTI + SET_A])
def test_zeros_at_the_end_are_a_truncated_tail(tmp_path: Path, torn: bytes, zeros: int) -> None:
    sound = encode([[b"SET", b"blank", bytes(zeros)]])
    log = Log(tmp_path, b"", sound + torn + bytes(zeros))
    check = FileCheck()
    check.feed(log.file(1))
    check.finish()
    assert check.damage is not None
    assert (check.sound, check.damage.torn, check.damage.reason) == (len(sound), True, "the file ends in zeros")
    kv = log.load()
    assert (kv("DBSIZE"), kv("STRLEN", "blank"), log.file(1)) == (1, zeros, sound)


@pytest.mark.parametrize("zeros", [1, 300_000])
def test_zeros_before_further_commands_are_damage(tmp_path: Path, zeros: int) -> None:
    assert "Bad file format" in _refused(Log(tmp_path, b"", SET_A + bytes(zeros) + SET_A))
    assert "Bad file format" in _refused(Log(tmp_path, b"", SET_A + bytes(zeros), SET_A))


@pytest.mark.parametrize("hidden", [False, True])
def test_the_keys_of_a_refused_command_can_be_hidden_from_the_log(tmp_path: Path, hidden: bool) -> None:
    config = Config()
    config.assign(Config.hide_user_data_from_log, hidden)
    log = Log(tmp_path, encode([[b"SET", b"ada", b"1"], [b"LPUSH", b"ada", b"1"]]))
    log.load(config)
    (line,) = [line for line in log.told if "LPUSH" in line]
    assert ("ada" not in line) == hidden


@pytest.mark.parametrize("in_transaction", [False, True])
@pytest.mark.parametrize(
    ("line", "named"),
    [
        (b"RESTORE cart 0 damaged", "'RESTORE' cannot store the key b'cart'"),
        (b"SET cart 1 IFNEWER 7", "'SET' cannot store the key b'cart'"),
        (b"JSON.SET cart $ {", "the key b'cart'"),
        (b"BF.LOADCHUNK cart 1 damaged", "the key b'cart'"),
        (b"ZADD cart 1_0 a", "the key b'cart'"),
        (b"SET cart 1 PXAT 1.5", "the key b'cart'"),
        (b"FUNCTION RESTORE damaged", "'FUNCTION RESTORE' cannot store a function library"),
        (b"CLUSTER FLUSHSHARD 3", "Unknown command 'CLUSTER FLUSHSHARD'"),
    ],
)
def test_a_write_that_cannot_be_stored_stops_the_load(tmp_path, line, named, in_transaction) -> None:
    content = SET_A + MULTI * in_transaction + encode([line.split()]) + EXEC * in_transaction + SET_B
    log = Log(tmp_path, b"", content)
    text = _refused(log)
    assert named in text
    assert "--fix" not in text
    assert log.file(1) == content


@pytest.mark.parametrize("in_transaction", [False, True])
def test_a_slot_that_valkey_has_flushed_is_empty(tmp_path, in_transaction) -> None:
    flush = encode([[b"CLUSTER", b"FLUSHSLOT", b"%d" % key_slot(b"a"), b"ASYNC"]])
    log = Log(tmp_path, b"", SET_A + SET_B + MULTI * in_transaction + flush + EXEC * in_transaction)
    assert log.load()("KEYS", "*") == ["b"]


@pytest.mark.parametrize("key", [b"tenant:1", b"it's not found"])
def test_a_key_whose_name_sounds_like_a_conflict_stops_the_load_too(tmp_path: Path, key: bytes) -> None:
    path_hash = sealed(bytes([VALKEY_PATH_HASH, 0]), VERSION_VALKEY_READ)
    assert f"cannot store the key {key!r}" in _refused(Log(tmp_path, encode([[b"RESTORE", key, b"0", path_hash]])))


@pytest.mark.parametrize("path", [b"$.finance[[", b"$['already'][["])
def test_an_unknown_path_that_sounds_like_a_conflict_stops_the_load_too(tmp_path: Path, path: bytes) -> None:
    writes = [[b"JSON.SET", b"cart", b"$", b"{}"], [b"JSON.SET", b"cart", path, b"1"]]
    assert "cannot store the key b'cart'" in _refused(Log(tmp_path, encode(writes)))


@pytest.mark.parametrize("code", [b"#!js name=shop\n", b"#!lua name=shop\nalready()"])
def test_a_library_that_does_not_load_stops_the_load(tmp_path: Path, code: bytes) -> None:
    assert "cannot store a function library" in _refused(Log(tmp_path, encode([[b"FUNCTION", b"LOAD", code]])))


def test_writes_that_conflict_with_the_data_are_skipped(tmp_path: Path) -> None:
    library = [b"FUNCTION", b"LOAD", b"#!lua name=shop\nredis.register_function('one', function() end)"]
    sound = "SET a x; HSET h f x; JSON.SET j $ {}"
    failing = (
        "INCR a; DECRBY a 2; HINCRBY h f 1; INCRBYFLOAT a 1; RESTORE a 0 x; JSON.ARRAPPEND j .b 1; XCLAIM s g c 0 1"
    )
    writes = [line.encode().split() for line in f"{sound}; {failing}".split(";")]
    log = Log(tmp_path, encode([*writes, library, library]))
    assert log.load()("GET", "a") == "x"
    assert any("8 commands" in line for line in log.told)


def test_a_string_may_outgrow_the_limit_for_clients(tmp_path: Path) -> None:
    config = Config()
    config.assign(Config.proto_max_bulk_len, 2**20)
    log = Log(tmp_path, encode([[b"SETRANGE", b"a", b"2000000", b"x"], [b"APPEND", b"a", b"y"]]))
    assert log.load(config)("STRLEN", "a") == 2_000_002
