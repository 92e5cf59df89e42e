"""The table of commands against redis-server 7.0's: arity, flags, keys, categories, tips, groups, syntax.

``commands-7.0.tsv`` is the recorded reference; ``commands-later.tsv`` lists later additions.
"""

import csv
from pathlib import Path
from typing import Final

import pytest

import shardkv.commands
from shardkv.declaration.flags import AtIndex, AtKeyword, Doc, KeySpec, KeyUse, Range, Unknown
from shardkv.declaration.spec import Command
from tests.support.command_tables import SERVER_COMMANDS

FOLDER: Final = Path(__file__).parent


def _rows(name: str) -> list[dict[str, str]]:
    with (FOLDER / name).open() as table:
        return list(csv.DictReader(table, delimiter="\t", quoting=csv.QUOTE_NONE))


ROWS = {row["name"]: row for row in _rows("commands-7.0.tsv")}
LATER = {row["command"].lower().replace(" ", "|"): row for row in _rows("commands-later.tsv")}

_KILL: Final = (
    "[ID client-id [client-id ...]]|[TYPE NORMAL|MASTER|SLAVE|REPLICA|PUBSUB]|[USER username]|[ADDR addr]|"
    "[LADDR laddr]|[SKIPME YES|NO]|[MAXAGE maxage]|[IDLE idle]|[FLAGS flags]|[NAME client-name]|[LIB-NAME lib-name]|"
    "[LIB-VER lib-ver]|[DB db-id]|[CAPA capa]|[IP ip]"
)
#: What a later version changed: (command, column) -> the value it has now, and why.
CHANGED: Final[dict[tuple[str, str], tuple[str, str]]] = {
    ("cluster|slots", "flags"): ("loading,stale", "7.4 tells where the slots are while it loads"),
    ("cluster|shards", "flags"): ("loading,stale", "7.4 tells where the slots are while it loads"),
    ("cluster|nodes", "flags"): ("loading,stale", "Redis 8 and Valkey 8 tell of the nodes while they load"),
    ("cluster|info", "flags"): ("loading,stale", "Redis 8 and Valkey 8 tell of the nodes while they load"),
    ("cluster|myid", "flags"): ("loading,stale", "Redis 8 and Valkey 8 tell of the nodes while they load"),
    ("client|kill", "syntax"): (
        f"<old-format|<{_KILL}> [<{_KILL}> ...]>",
        "7.4 has MAXAGE, and its documentation names the filters; Valkey 8.1 and 9 have the others",
    ),
    ("client|list", "syntax"): (
        "[TYPE NORMAL|MASTER|REPLICA|PUBSUB] [ID client-id [client-id ...]] [USER username] [ADDR addr] [LADDR laddr] "
        "[SKIPME YES|NO] [MAXAGE maxage] [IDLE idle] [FLAGS flags] [NAME client-name] [LIB-NAME lib-name] "
        "[LIB-VER lib-ver] [DB db-id] [CAPA capa] [IP ip]",
        "Valkey 8.1 and 9 have the filters of KILL here, and more",
    ),
    ("shutdown", "syntax"): (ROWS["shutdown"]["syntax"] + " [FAILOVER]", "Valkey 9.0 can fail over first"),
    ("bgsave", "syntax"): ("[SCHEDULE|CANCEL]", "Valkey 8.1 can cancel"),
    ("hscan", "syntax"): ("key cursor [MATCH pattern] [COUNT count] [NOVALUES]", "7.4 has NOVALUES"),
    ("move", "arity"): ("-3", "Valkey 9.2 has REPLACE"),
    ("move", "syntax"): ("key db [REPLACE]", "Valkey 9.2 has REPLACE"),
    ("zrank", "arity"): ("-3", "7.2 has WITHSCORE"),
    ("zrank", "syntax"): ("key member [WITHSCORE]", "7.2 has WITHSCORE"),
    ("zrevrank", "arity"): ("-3", "7.2 has WITHSCORE"),
    ("zrevrank", "syntax"): ("key member [WITHSCORE]", "7.2 has WITHSCORE"),
    ("geohash", "syntax"): ("key [member [member ...]]", "7.4 documents that there may be no member"),
    ("geopos", "syntax"): ("key [member [member ...]]", "7.4 documents that there may be no member"),
    ("pfmerge", "syntax"): ("destkey [sourcekey [sourcekey ...]]", "7.4 documents that there may be no source"),
    ("xadd", "syntax"): (
        "key [NOMKSTREAM] [KEEPREF|DELREF|ACKED] [IDMPAUTO pid|IDMP pid iid] "
        "[<MAXLEN|MINID> [=|~] threshold [LIMIT count]] <*|id> field value [field value ...]",
        "8.2 minds references, 8.6 has idempotent producers",
    ),
    ("xread", "syntax"): (
        "[COUNT count] [MAXCOUNT maxcount] [MAXSIZE maxsize] [BLOCK milliseconds] STREAMS key [key ...] id [id ...]",
        "8.10 limits the whole reply",
    ),
    ("xreadgroup", "syntax"): (
        "GROUP group consumer [COUNT count] [MAXCOUNT maxcount] [MAXSIZE maxsize] [BLOCK milliseconds] "
        "[CLAIM min-idle-time] [NOACK] STREAMS key [key ...] id [id ...]",
        "8.4 claims",
    ),
    ("xtrim", "syntax"): (
        "key <MAXLEN|MINID> [=|~] threshold [LIMIT count] [KEEPREF|DELREF|ACKED]",
        "8.2 minds references",
    ),
    ("set", "syntax"): (
        "key value [NX|XX|IFEQ ifeq-value|IFNE ifne-value|IFDEQ ifdeq-digest|IFDNE ifdne-digest] [GET] "
        "[EX seconds|PX milliseconds|EXAT unix-time-seconds|PXAT unix-time-milliseconds|KEEPTTL]",
        "comparisons of Redis 8.4",
    ),
}

_IN_SCRIPTS: Final = "7.2 lets scripts call it, and does not wait"
_TIPS: Final = "8.0 says so"
CHANGED.update(
    {
        **dict.fromkeys(
            [
                (name, "tips")
                for name in (
                    *("acl|deluser", "acl|save", "acl|setuser", "client|setname", "config|resetstat"),
                    "config|rewrite",
                )
            ],
            ("request_policy:all_nodes,response_policy:all_succeeded", _TIPS),
        ),
        ("latency|reset", "tips"): ("request_policy:all_nodes,response_policy:agg_sum", _TIPS),
        **{
            (name, "syntax"): (ROWS[name]["syntax"].replace("MAX]", "MAX|COUNT]"), "8.8 counts")
            for name in ("zunion", "zinter", "zunionstore", "zinterstore")
        },
        **{
            (name, "flags"): (",".join(sorted([*ROWS[name]["flags"].split(","), flag])), f"{version} adds {flag}")
            for version, flag, names in (
                ("8.8", "denyoom", "subscribe psubscribe ssubscribe"),
                ("8.8", "loading", "cluster|count-failure-reports cluster|keyslot cluster|links"),
                ("8.8", "loading", "cluster|replicas cluster|slaves"),
                ("8.10", "script_runner", "eval eval_ro evalsha evalsha_ro fcall fcall_ro"),
            )
            for name in names.split()
        },
        ("backup", "arity"): ("-2", "as for every container"),
        ("hotkeys|help", "since"): ("8.6.0", "HELP is as old as its container here"),
        ("msetnx", "tips"): ("", _TIPS),
        ("randomkey", "tips"): ("request_policy:all_shards,response_policy:special,nondeterministic_output", _TIPS),
        ("scan", "tips"): ("nondeterministic_output,request_policy:special,response_policy:special", _TIPS),
        ("command|getkeys", "arity"): ("-3", "8.0 takes commands without arguments"),
        ("command|getkeysandflags", "arity"): ("-3", "8.0 takes commands without arguments"),
        ("sinterstore", "key_specs"): (
            "OW update | index(index=1) | range(lastkey=0,keystep=1,limit=0) ; "
            "RO access | index(index=2) | range(lastkey=-1,keystep=1,limit=0)",
            "8.0 describes it as its siblings",
        ),
        ("wait", "flags"): ("blocking", _IN_SCRIPTS),
        ("wait", "acl_categories"): ("@blocking,@connection,@slow", _IN_SCRIPTS),
        ("blpop", "flags"): ("blocking,write", _IN_SCRIPTS),
        ("brpop", "flags"): ("blocking,write", _IN_SCRIPTS),
        ("blmove", "flags"): ("blocking,denyoom,write", _IN_SCRIPTS),
        ("brpoplpush", "flags"): ("blocking,denyoom,write", _IN_SCRIPTS),
        ("bzpopmin", "flags"): ("blocking,fast,write", _IN_SCRIPTS),
        ("bzpopmax", "flags"): ("blocking,fast,write", _IN_SCRIPTS),
    }
)


def _use(use: KeyUse) -> str:
    upper = KeyUse.RO | KeyUse.RW | KeyUse.OW | KeyUse.RM
    names = [(flag, flag.name or "") for flag in KeyUse if flag in use]
    return " ".join(name if flag in upper else name.lower() for flag, name in names)


def _spec(spec: KeySpec) -> str:
    begin, find = spec.begin, spec.find
    if isinstance(begin, AtIndex):
        where = f"index(index={begin.index})"
    elif isinstance(begin, AtKeyword):
        where = f"keyword(keyword={begin.keyword},startfrom={begin.start_from})"
    else:
        where = "unknown"
    if isinstance(find, Range):
        how = f"range(lastkey={find.last},keystep={find.step},limit={find.limit})"
    elif isinstance(find, Unknown):
        how = "unknown"
    else:
        how = f"keynum(keynumidx={find.at},firstkey={find.first},keystep={find.step})"
    return f"{_use(spec.use)} | {where} | {how}"


def described(command: Command) -> dict[str, str]:
    """A command in the columns of the frozen table."""
    return {
        "arity": str(command.arity),
        "flags": ",".join(sorted(command.shown_flags)),
        "first_key": str(command.first),
        "last_key": str(command.last),
        "step": str(command.step),
        "acl_categories": ",".join(sorted(f"@{category}" for category in command.categories)),
        "key_specs": " ; ".join(_spec(spec) for spec in command.keys),
        "tips": ",".join(command.tips),
        "group": command.group,
        "since": command.since,
        "doc_flags": ",".join((flag.name or "").lower() for flag in Doc if flag in command.doc_flags),
        "replaced_by": command.replaced_by,
        "syntax": command.syntax,
    }


@pytest.mark.parametrize("name", sorted(SERVER_COMMANDS.keys() & ROWS.keys()))
def test_a_command_is_declared_as_in_redis(name: str) -> None:
    row = ROWS[name]
    for column, ours in described(SERVER_COMMANDS[name]).items():
        if (name, column) in CHANGED:
            assert ours == CHANGED[(name, column)][0]
            assert ours != row[column], "no difference any more"
        else:
            assert ours == row[column], column


@pytest.mark.parametrize("name", sorted(SERVER_COMMANDS.keys() & LATER.keys() - ROWS.keys()))
def test_a_command_that_came_later_is_declared_as_there(name: str) -> None:
    row, ours = LATER[name], described(SERVER_COMMANDS[name])
    # Valkey's rows have at most the arity.
    columns = (
        ("arity", "flags", "acl_categories", "group", "since", "syntax") if row["server"] == "redis" else ("arity",)
    )
    for column in columns:
        if (name, column) in CHANGED:
            assert ours[column] == CHANGED[name, column][0]
        elif row[column] or row["server"] == "redis":
            assert ours[column] == row[column], column


def test_commands_that_redis_7_0_has_not_came_with_a_later_version() -> None:
    assert SERVER_COMMANDS.keys() - ROWS.keys() - LATER.keys() == {
        "commandlog",  # there are rows for its parts only
        "cluster|setvoters",  # Redis has no voters
        "cluster|voters",
        "cluster|share",  # nor options and users that belong to a cluster
        "cluster|shared",
        "cluster|unshare",
        "cluster|mark-backup",  # nor a record of the last backup
        "cluster|giveup",  # nor a ban without an end
        "cluster|resync",  # nor a command that forces a full sync
        "himport|help",  # every container has one here
        "bless|help",
    }


def test_no_command_is_forgotten() -> None:
    assert ROWS.keys() <= SERVER_COMMANDS.keys()


def test_every_command_of_redis_7_4_is_there() -> None:
    def of_7_4(row: dict[str, str]) -> bool:
        ours = row["server"] == "redis" and not row["module"] and row["since"][:1].isdigit()
        return ours and tuple(map(int, row["since"].split(".")[:2])) <= (7, 4)

    assert {name for name, row in LATER.items() if of_7_4(row)} - SERVER_COMMANDS.keys() <= {
        "waitaof"
    }  # comes with the AOF


def test_every_command_has_a_line_that_says_what_it_does() -> None:
    for command in SERVER_COMMANDS.values():
        assert command.doc[:1].isupper(), command.name
        assert command.doc.endswith("."), command.name
    assert shardkv.commands.__doc__
