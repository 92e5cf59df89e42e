"""The AOF manifest."""

import pytest

from shardkv.persist.aof.manifest import Manifest, ManifestFault, parse, read

NAME = "appendonly.aof"
TEXT = (
    "file appendonly.aof.2.base.rdb seq 2 type b\n"
    "file appendonly.aof.1.base.rdb seq 1 type h\n"
    "file appendonly.aof.1.incr.aof seq 1 type h\n"
    "file appendonly.aof.2.incr.aof seq 2 type i\n"
    "file appendonly.aof.3.incr.aof seq 3 type i\n"
)


def test_a_manifest_is_read_and_written_back_unchanged() -> None:
    manifest = parse(TEXT, NAME)
    assert str(manifest) == TEXT
    assert [part.name for part in manifest.parts] == [
        "appendonly.aof.2.base.rdb",
        "appendonly.aof.2.incr.aof",
        "appendonly.aof.3.incr.aof",
    ]


def test_comments_and_words_of_later_versions_are_passed_over() -> None:
    manifest = parse("# made by hand\nfile a.base.rdb seq 1 type b startoffset 7\n", "a")
    assert str(manifest) == "file a.base.rdb seq 1 type b\n"


def test_a_name_with_blanks_is_quoted_as_redis_quotes_it() -> None:
    manifest = Manifest("my log").with_base(preamble=True)
    assert str(manifest) == 'file "my log.1.base.rdb" seq 1 type b\n'
    assert parse(str(manifest), "my log").base == manifest.base


def test_a_rewrite_keeps_the_file_that_is_appended_to() -> None:
    manifest = Manifest(NAME).with_base(preamble=True).with_increment()
    begun = manifest.with_increment()
    done = begun.rewritten(preamble=False, appending=True)
    assert str(done) == (
        "file appendonly.aof.2.base.aof seq 2 type b\n"
        "file appendonly.aof.1.incr.aof seq 1 type h\n"
        "file appendonly.aof.1.base.rdb seq 1 type h\n"
        "file appendonly.aof.2.incr.aof seq 2 type i\n"
    )
    assert done.without_history().parts == done.parts
    assert parse(str(done), NAME) == done


def test_a_rewrite_while_nothing_is_recorded_keeps_the_base_alone() -> None:
    manifest = Manifest(NAME).with_base(preamble=True).with_increment()
    done = manifest.rewritten(preamble=True, appending=False).without_history()
    assert str(done) == "file appendonly.aof.2.base.rdb seq 2 type b\n"
    assert done.with_increment().current is not None


def test_what_redis_keeps_of_a_log_that_was_turned_off_is_understood_and_no_number_is_used_again() -> None:
    text = "".join(
        f"file {NAME}.{name} seq {name[0]} type {kind}\n"
        for name, kind in [("2.base.rdb", "b"), ("1.incr.aof", "h"), ("2.incr.aof", "h"), ("1.base.rdb", "h")]
    )
    manifest = parse(text, NAME)
    assert [part.name for part in manifest.parts] == [f"{NAME}.2.base.rdb"]
    begun = manifest.with_increment()
    assert begun.current is not None
    assert begun.current.name == f"{NAME}.3.incr.aof"


def test_a_log_that_was_rewritten_while_it_was_off_is_understood_before_its_history_is_deleted() -> None:
    manifest = Manifest(NAME).with_base(preamble=True).with_increment()
    done = manifest.rewritten(preamble=True, appending=False)
    assert parse(str(done), NAME) == done


@pytest.mark.parametrize(
    ("text", "reason"),
    [
        ("", "Found an empty AOF manifest"),
        ("# nothing\n", "Found an empty AOF manifest"),
        ("file a seq 1 type b", "line 1: Invalid AOF manifest file format, the last line has no newline"),
        ("file a seq 1 type b\nfile b seq 2 type b\n", "line 2: Found duplicate base file information"),
        (
            "file a seq 2 type i\nfile b seq 2 type i\n",
            "line 2: Found a non-monotonic sequence number: 2 does not follow 2",
        ),
        ("file ../a seq 1 type b\n", "line 1: File can't be a path, just a filename"),
        (
            "file a seq x type b\n",
            "line 1: Invalid AOF manifest file format, file, seq and type are required",
        ),
        (
            "file a seq 0 type b\n",
            "line 1: Invalid AOF manifest file format, file, seq and type are required",
        ),
        ("file a seq 1 file b type i\n", "line 1: Invalid AOF manifest file format, duplicate key"),
        ("file a.1.incr.aof seq 1 type h\n", "a.1.incr.aof can't be of type h: it is newer"),
        ("file a.2.incr.aof seq 2 type h\nfile a.1.incr.aof seq 1 type i\n", "a.2.incr.aof can't be of type h"),
        (
            "file a.2.base.rdb seq 2 type b\nfile a.1.incr.aof seq 1 type h\nfile a.1.base.rdb seq 1 type h\n"
            "file a.2.incr.aof seq 2 type h\nfile a.3.incr.aof seq 3 type i\n",
            "a.2.incr.aof can't be of type h",
        ),
        (
            "file a seq 1\n",
            "line 1: Invalid AOF manifest file format, file, seq and type are required",
        ),
        ("file a seq 1 type z\n", "line 1: Unknown AOF file type z"),
        ("file a seq\n", "line 1: Invalid AOF manifest file format, expected key-value pairs"),
        ('file "a seq 1 type b\n', "line 1: Invalid AOF manifest file format, expected key-value pairs"),
        ("\n", "line 1: Invalid AOF manifest file format, expected key-value pairs"),
        (f"file {'a' * 1100} seq 1 type b\n", "line 1: The AOF manifest file contains too long line"),
    ],
)
def test_an_invalid_manifest_is_refused_with_line_and_cause(text: str, reason: str) -> None:
    with pytest.raises(ManifestFault, match=f"^{reason}"):
        parse(text, NAME)


def test_no_flipped_bit_makes_another_log_of_the_files_that_are_there() -> None:
    text = str(Manifest(NAME).with_base(preamble=True).with_increment().with_increment())
    whole = [part.name for part in parse(text, NAME).parts]
    for bit in range(8 * len(text)):
        damaged = bytearray(text.encode())
        damaged[bit // 8] ^= 1 << bit % 8
        try:
            parts = read(bytes(damaged), NAME).parts
        except ManifestFault:
            continue
        names = [part.name for part in parts]
        assert names == whole or set(names) - set(whole), bytes(damaged)  # as it was, or a file that is not there
