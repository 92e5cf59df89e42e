"""Users' text stays text in INFO, in metrics and in the output of the tools."""

import pytest
from prometheus_client.core import GaugeMetricFamily
from shardkv_cli.fitting import Column, FittingTable
from shardkv_cli.render import show
from shardkv_node.metrics import metrics

from tests.support.engine_client import EngineClient

ODD = [b"tenant:", b"x\r\nrole:slave\r\n#", "caf\xe9".encode("latin-1"), b"a,b=c", "a\u2028b".encode(), b"y" * 5000]


@pytest.mark.parametrize("text", ODD, ids=range(len(ODD)))
def test_info_and_metrics_keep_their_form(text: bytes) -> None:
    kv = EngineClient()
    kv.raw("FT.SEARCH", text, "*")
    kv.raw("EVAL", "return redis.error_reply(ARGV[1] .. ' is sold out')", 0, text)
    replica = kv.other()
    replica.raw("REPLCONF", "ip-address", text[:100])
    replica.raw("PSYNC", "?", -1)
    [line] = [line for line in kv("INFO", "replication").splitlines() if line.startswith("slave0:")]
    assert [pair.partition("=")[0] for pair in line.split(",")] == ["slave0:ip", "port", "state", "offset", "lag"]
    for line in kv("INFO", "errorstats").splitlines()[1:]:
        assert line.startswith("errorstat_")
        assert line.count(":") == 1
        assert len(line) < 60
    kv("CONFIG", "SET", "availability-zone", text)
    lines = kv.raw("INFO").decode(errors="replace").splitlines()
    assert [line for line in lines if line.startswith("role:")] == ["role:master"]
    assert b"\nredis_errors_total{" in b"".join(metrics.steps(kv.engine))


def test_a_label_that_is_not_utf8_is_escaped(monkeypatch: pytest.MonkeyPatch) -> None:
    family = GaugeMetricFamily("m", "", labels=["host"])
    family.add_metric(["caf\udce9"], 1)
    monkeypatch.setattr(metrics, "_groups", lambda engine: [[family]])
    assert rb'm{host="caf\\xe9"} 1.0' in b"".join(metrics.steps(EngineClient().engine))


@pytest.mark.parametrize("text", ["cache:key:42", "form[email]", "route[/api/users]", "[bold]x"])
def test_tables_and_lines_have_no_markup(text: str, capsys: pytest.CaptureFixture[str]) -> None:
    show(FittingTable([Column("key name that is long", [text])], title=text), text)
    assert capsys.readouterr().out.count(text) == 3
