"""docs/bad-days.md names every alert, and its stories lead from a firing alert to a healthy cluster.

The stories' commands are typed as the page has them, and must print what the page shows. Only the counts of problems
and keys may differ, and which of a host's nodes has which shard.
"""

import re
import shutil
import textwrap
from functools import partial
from pathlib import Path

import pytest

from tests.support.launched import EXPORTS
from tests.support.manual import BLOCK, ROOT, anchors
from tests.support.processes import wait_for
from tests.support.production import Production
from tests.wire.manual.monitored import PATIENCE, Monitored, monitored
from tests.wire.metrics.prometheus import RULES

pytestmark = pytest.mark.wire

PAGE = ROOT / "docs/bad-days.md"
#: The text under each heading of the second level.
PARTS = dict(re.findall(r"^## ([^\n]*)\n(.*?)(?=^## |\Z)", PAGE.read_text(), re.MULTILINE | re.DOTALL))
#: The name, severity and runbook of each alert.
ALERTS = re.findall(r'alert: (\w+)\n.*?severity: (\w+).*?runbook: "(.*?)"', RULES.read_text(), re.DOTALL)
#: One key of each shard.
KEYS = "abc"


def alerts_in(text: str) -> set[str]:
    return set(re.findall(r"\bShardkv[A-Z]\w+", text))


def test_the_page_has_every_alert_under_its_severity_and_no_other() -> None:
    assert alerts_in(PAGE.read_text()) == {name for name, _, _ in ALERTS} == alerts_in(RULES.read_text())
    for severity, heading in (("critical", "Critical alerts"), ("warning", "Warnings")):
        rows = re.findall(r"^\| \[?`(Shardkv\w+)`", PARTS[heading], re.MULTILINE)
        assert sorted(rows) == sorted(name for name, found, _ in ALERTS if found == severity)


def test_each_alert_links_to_a_part_that_names_it() -> None:
    parts = {heading.lower().replace(" ", "-"): text for heading, text in PARTS.items()}
    for name, severity, runbook in ALERTS:
        path, fragment = runbook.split("#")
        assert (ROOT / path, fragment in anchors(PAGE)) == (PAGE, True), name
        assert fragment == name.lower() if severity == "critical" else name in parts[fragment], name


def test_the_first_steps_connect_as_the_page_on_deploying_does() -> None:
    assert textwrap.indent(EXPORTS, "   ") in PARTS["First steps"]


@pytest.mark.extended
def test_the_commands_for_the_critical_alerts_run() -> None:
    commands = set(re.findall(r"`(shardkv-admin [^`]*10\.0\.0\.1[^`]*)`", PARTS["Critical alerts"]))
    with Production() as cluster:
        cluster.follow("\n".join(f"until {command}" for command in sorted(commands)), {"NUMBER": 500})
        assert cluster.primary().ask("CONFIG", "GET", "maxclients") == [b"maxclients", b"500"]


def pattern_of(shown: str) -> str:
    """A regular expression for the output that the page shows."""
    pattern = re.escape(shown).replace(re.escape("...\n"), r"(?:.*\n)*")
    pattern = re.sub(r"\d+(?=\\ (problem|keys))", r"\\d+", pattern)
    # The plan of recover has a line for each shard, in the order of the nodes.
    return re.sub(r"Slots\\ \d+\\-\d+(\\ continue\\ from\\ \S+?:)700\d", r"Slots \\d+-\\d+\g<1>700\\d", pattern)


def assert_prints(cluster: Monitored, command: str, shown: str) -> bool:
    code, said = cluster.type(command)
    assert re.fullmatch(pattern_of(shown), said), f"$ {command}\n{said}"
    assert code == int(" check " in command and "Healthy" not in shown), f"$ {command}\n{said}"
    return True


def follow(cluster: Monitored, text: str) -> None:
    """Type the commands in a part of the page. Like an operator, repeat one that finds the nodes not ready yet."""
    session = "".join(code for kind, code in BLOCK.findall(text) if kind == "console")
    steps = re.findall(r"^([\d.]*)\$ ([^\n]*)\n(.*?)(?=^[\d.]*\$ |\Z)", session, re.MULTILINE | re.DOTALL)
    assert steps
    for host, command, shown in steps:
        if host:
            assert cluster.type(command, on=host) == (0, shown)
        else:
            wait_for(partial(assert_prints, cluster, command, shown), PATIENCE, command)


def wait_for_alerts(cluster: Monitored, text: str) -> None:
    """Wait until the alerts fire that the first paragraph of a text names."""
    named = alerts_in(text.strip().partition("\n\n")[0])
    assert named
    wait_for(lambda: named <= cluster.firing(), PATIENCE, f"the alerts {named}")


def reply_to(cluster: Monitored, request: str) -> str:
    words = "--tls --cacert ca.crt --cert client.crt --key client.key -c -h 10.0.0.1 -p 7000"
    return cluster.type(f"redis-cli {words} {request}")[1].strip()


def write(cluster: Monitored, value: str) -> None:
    for key in KEYS:
        wait_for(lambda key=key: reply_to(cluster, f"set {key} {value}") == "OK", PATIENCE, "a write")


def assert_all_is_well(cluster: Monitored, value: str) -> None:
    """Take a story's last step, which is in Prometheus. Then no alert may fire, and no write may be missing."""
    cluster.update_prometheus()
    wait_for(lambda: cluster.scrapes_all() and not cluster.firing(), PATIENCE, "the end of all alerts")
    wait_for(lambda: {reply_to(cluster, f"get {key}") for key in KEYS} == {value}, PATIENCE, "the last writes")


def restore_a_disk(cluster: Monitored) -> None:
    story, host, snapshot = PARTS["A disk was restored"], cluster.host("10.0.0.3"), cluster.folder / "snapshot"
    wait_for(lambda: cluster.type(f"rm -rf {snapshot}; cp -a /var/lib/shardkv {snapshot}", on="10.0.0.3")[0] == 0, 60)
    write(cluster, "after-the-snapshot")
    host.kill()
    wait_for_alerts(cluster, story)
    shutil.rmtree(host.folder)
    snapshot.rename(host.folder)
    cluster.start(host)
    follow(cluster, story)
    assert_all_is_well(cluster, "after-the-snapshot")


def lose_a_host(cluster: Monitored) -> None:
    story = PARTS["A host is lost"]
    write(cluster, "before-the-loss")
    cluster.host("10.0.0.3").kill()
    wait_for_alerts(cluster, story)
    follow(cluster, story)
    assert_all_is_well(cluster, "before-the-loss")


def lose_two_hosts(cluster: Monitored) -> None:
    stopped, recovering, accepting, restoring = re.split("### .*", PARTS["Two hosts are lost"])
    if not cluster.primaries_on(cluster.host("10.0.0.1")):  # A busy machine can cause failovers.
        wait_for(lambda: cluster.admin("failover", cluster.seed, "--spread", "--yes"), PATIENCE)
    for address in ("10.0.0.2", "10.0.0.3"):
        cluster.host(address).kill()
    wait_for_alerts(cluster, stopped)
    wait_for(lambda: reply_to(cluster, "get a").startswith("CLUSTERDOWN"), PATIENCE)
    follow(cluster, stopped + recovering)
    wait_for(lambda: {reply_to(cluster, f"get {key}") for key in KEYS} == {"before-the-loss"}, PATIENCE)
    wait_for(lambda: reply_to(cluster, "set a refused").startswith("NOREPLICAS"), PATIENCE)
    wait_for_alerts(cluster, accepting)
    follow(cluster, accepting)
    write(cluster, "on-one-host")
    follow(cluster, restoring)
    assert_all_is_well(cluster, "on-one-host")


@pytest.mark.extended
def test_each_story_leads_from_its_alerts_to_a_healthy_cluster(tmp_path: Path) -> None:
    """The stories share one cluster, because creating it takes longer than most of them."""
    with monitored(tmp_path) as cluster:
        restore_a_disk(cluster)
        lose_a_host(cluster)
        cluster.renumber_hosts()
        lose_two_hosts(cluster)
