"""The metrics port and its page tell the truth about a node in trouble."""

import subprocess
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack, closing, suppress
from hashlib import sha1
from http.client import HTTPConnection
from threading import Event

import pytest

from tests.support.formed_clusters import addresses, admin
from tests.support.ports import free_port
from tests.support.processes import Node, wait_for
from tests.wire.metrics.programs import debian_program
from tests.wire.metrics.scraping import ask, document, families, value

pytestmark = pytest.mark.wire

ENDLESS = "while true do end"
NAME = sha1(ENDLESS.encode()).hexdigest()
SLOTS_ARE_WHOLE = """(() => {
  const cell = document.querySelector("#shards td.number"), text = new Range();
  text.selectNodeContents(cell);
  return text.getBoundingClientRect().right <= cell.closest(".scrolls").getBoundingClientRect().right;
})()"""
NGINX = """daemon off; master_process off; pid nginx.pid; events {{}}
http {{
  access_log off;
  {temporary}
  server {{ listen 127.0.0.1:{outer}; location /kv/ {{ proxy_pass http://127.0.0.1:{inner}/; }} }}
}}"""


@pytest.fixture
def shard():
    """A primary and two replicas with quorum."""
    options = {"cluster_enabled": "yes", "cluster_node_timeout": 4000, "repl_diskless_sync_delay": 0}
    with ExitStack() as stack:
        nodes = [
            stack.enter_context(Node(**options, metrics_port=free_port(), endpoint_port=free_port())) for _ in range(3)
        ]
        admin("create-cluster", *addresses(nodes), "--replicas", 2, "--yes")
        stack.callback(lambda: [node.kill() for node in nodes])
        yield nodes


def open_page(browser, node):
    browser.open(f"http://127.0.0.1:{node.options['metrics-port']}/")
    browser.wait_for(lambda page: page.text("#state") == "ready" and page.text("#numbers"))


def test_a_primary_that_refuses_writes_says_why_at_the_top(browser, shard):
    open_page(browser, shard[0])
    browser.wait_for(lambda page: "so a failover loses none" in page.text("#losses"))
    with shard[0].client() as client:
        client.must("CONFIG", "SET", "min-replicas-to-write", 3)
    browser.wait_for(lambda page: "fewer in-sync replicas than min-replicas-to-write" in page.text("#not-ready"))
    assert ask(shard[0].options["metrics-port"], "/ready")[1].decode().strip() == browser.text("#not-ready")
    assert browser.text("#state") == browser.text("#shards tbody td") == "not ready"
    assert "This node is not ready" in browser.text("#cluster-summary")
    browser.look(390, 800)
    assert browser.run(SLOTS_ARE_WHOLE)


def test_a_primary_with_frozen_replicas_shows_nothing_green(browser, shard):
    open_page(browser, shard[0])
    for replica in shard[1:]:
        replica.pause()
    browser.wait_for(lambda page: page.text("#not-ready") and page.text("#replicas").count("silent") == 2)
    browser.wait_for(lambda page: page.run("document.querySelectorAll('.good').length") == 0)


def test_the_addresses_of_nodes_do_not_depend_on_the_last_client(shard):
    primary, replica = shard[:2]
    for node, field, wanted in (primary, "slave0", "port="), (replica, "master_port", ""):
        with node.client() as own, closing(type(own)(node.host, node.options["endpoint-port"])) as application:
            shown = []
            for client in own, application:
                client.must("INFO")
                shown.append(str(document(node.options["metrics-port"], "/node.json")["info"][field]))
        assert all(any(f"{wanted}{each.port}" in text for each in shard) for text in shown)


@pytest.mark.parametrize("is_open_already", [False, True])
def test_the_port_names_a_script_that_does_not_end(start_node, is_open_already):
    port = free_port()
    node = start_node(metrics_port=port, busy_reply_threshold=10)
    with node.client() as client, node.client() as other, closing(HTTPConnection("127.0.0.1", port, 20)) as connection:
        if is_open_already:
            connection.request("GET", "/health")
            assert connection.getresponse().read() == b"ok\n"
        client.send("EVAL", ENDLESS, 0)
        wait_for(lambda: "Slow script detected" in node.log)
        for path in "/ready", "/health":
            connection.request("GET", path)
            answer = connection.getresponse()
            assert (answer.status, f"busy with the script {NAME}" in answer.read().decode()) == (503, True)
        assert value(families(port), "redis_refusing", reason="busy_script") == 1
        assert value(families(port), "redis_busy_script_seconds", script=NAME) >= 0.01
        other.must("SCRIPT", "KILL")
        assert "Script killed" in client.reply().text
    assert ask(port, "/ready")[0].status == 200


def test_scrapes_without_a_pause_do_not_hold_up_script_kill(start_node):
    node = start_node(metrics_port=(port := free_port()), busy_reply_threshold=10)
    has_ended, scrapes = Event(), []

    def scrape():
        with closing(HTTPConnection("127.0.0.1", port, 60)) as connection:
            while not has_ended.is_set():
                connection.request("GET", "/metrics")
                scrapes.append(len(connection.getresponse().read()))

    with node.client(timeout=60) as client, node.client(timeout=60) as other, ThreadPoolExecutor(12) as pool:
        client.send("EVAL", ENDLESS, 0)
        wait_for(lambda: "Slow script detected" in node.log)
        try:
            for _ in range(12):
                pool.submit(scrape)
            wait_for(lambda: len(scrapes) > 24, 60)
            other.must("SCRIPT", "KILL")
        finally:
            has_ended.set()


def test_the_page_opens_during_a_script_that_does_not_end(browser, start_node):
    node = start_node(metrics_port=(port := free_port()), busy_reply_threshold=10)
    with node.client() as client, node.client() as other:
        client.send("EVAL", ENDLESS, 0)
        wait_for(lambda: "Slow script detected" in node.log)
        browser.open(f"http://127.0.0.1:{port}/")
        browser.wait_for(lambda page: NAME in page.text("#not-ready"))
        assert browser.run("getComputedStyle(document.querySelector('main')).filter") == "grayscale(1)"
        other.must("SCRIPT", "KILL")
        browser.wait_for(lambda page: page.text("#state") == "ready")


def test_the_page_of_a_frozen_node_has_the_time_of_its_last_answer(browser, start_node):
    open_page(browser, node := start_node(metrics_port=free_port()))
    node.pause()
    frozen = browser.run("Date.now() / 1000")
    browser.wait_for(lambda page: page.text("#trouble"))
    assert browser.run("known.answeredAt") < frozen + 5  # The page has waited for ten seconds since.
    since = browser.run("moment(known.answeredAt)")
    assert browser.text("#trouble") == f"No answer since {since}. The whole page shows that moment."
    assert browser.text("#state") == "state unknown"
    node.resume()
    browser.wait_for(lambda page: page.text("#state") == "ready" and not page.text("#trouble"))


def test_the_page_works_behind_a_proxy_under_a_path(browser, start_node, tmp_path):
    inner, outer = free_port(), free_port()
    start_node(metrics_port=inner)
    nginx = debian_program("usr/sbin/nginx", ("nginx",), tmp_path / "apt")
    temporary = " ".join(f"{kind}_temp_path {kind};" for kind in ("client_body", "proxy", "fastcgi", "uwsgi", "scgi"))
    (tmp_path / "nginx.conf").write_text(NGINX.format(outer=outer, inner=inner, temporary=temporary))

    def answers():
        with suppress(OSError):
            return ask(outer, "/kv/health")[0].status == 200

    with subprocess.Popen([nginx, "-p", tmp_path, "-c", "nginx.conf", "-e", "stderr"]) as proxy:
        try:
            wait_for(answers)
            browser.open(f"http://127.0.0.1:{outer}/kv/")
            browser.wait_for(lambda page: page.text("#state") == "ready" and page.text("#numbers"))
            browser.open("about:blank")
        finally:
            proxy.terminate()


def test_a_command_that_is_selected_in_the_slow_log_stays_selected(browser, start_node):
    open_page(browser, node := start_node(metrics_port=free_port(), slowlog_log_slower_than=0))
    with node.client() as client:
        client.must("SET", "first", 1)
        browser.wait_for(lambda page: "first" in page.text("#slow"))
        browser.run("getSelection().selectAllChildren(document.querySelector('#slow tbody .code'))")
        client.must("SET", "second", 2)
        browser.wait_for(lambda page: page.run("known.entries.some((entry) => entry.command.includes('second'))"))
    assert browser.run("getSelection().toString()") == '"SET" "first" "1"'
    browser.run("getSelection().removeAllRanges()")
    browser.wait_for(lambda page: "second" in page.text("#slow"))
