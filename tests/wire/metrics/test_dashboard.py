"""The dashboard: access control, its documents, and the page in a browser."""

import json
import re
import socket
import threading
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from types import SimpleNamespace

import pytest
import trio
from shardkv_node.metrics.history import STEP_SECONDS
from shardkv_node.metrics.page import FOLDER
from shardkv_node.metrics.server import MetricsServer

from shardkv.cluster.topology.nodes import bitmap_of_range
from tests.support.browser import Browser
from tests.support.engine_client import EngineClient
from tests.support.painted_cluster import paint, thirty_shards
from tests.support.ports import free_port
from tests.support.processes import Node, wait_for
from tests.wire.metrics.scraping import ask, basic, document

pytestmark = pytest.mark.wire

Start = Callable[..., Node]
Cluster = Callable[..., list[Node]]

MARKUP = "<img src=x onerror=\"document.title='taken over'\"><script>document.title='taken over'</script>"


# ---- HTTP responses


def test_the_documents_report_node_cluster_and_slow_commands(cluster_nodes: Cluster) -> None:
    port = free_port()
    node, other = cluster_nodes(2, metrics_port=0, cluster_require_full_coverage="no", enable_debug_command="yes")
    with node.client() as client:
        client.must("CONFIG", "SET", "metrics-port", port)
        client.must("CLUSTER", "ADDSLOTSRANGE", 0, 8000)
        client.must("CLUSTER", "MEET", "127.0.0.1", other.port)
        client.must("DEBUG", "SLEEP", 0.01)
        wait_for(lambda: len(document(port, "/cluster.json")["nodes"]) == 2)
        wait_for(lambda: document(port, "/node.json")["samples"])
    told = document(port, "/node.json")
    assert told["info"]["tcp_port"] == node.port
    assert told["commands"]["debug"][0] == 1
    assert len(told["samples"][0]) == len(told["columns"])
    assert document(port, f"/node.json?after={told['next']}")["samples"] == []
    me = next(one for one in document(port, "/cluster.json")["nodes"] if "myself" in one["flags"])
    assert (me["port"], me["slots"]) == (node.port, [[0, 8000]])
    slow = next(entry for entry in document(port, "/slow.json") if "DEBUG" in entry["command"])
    assert slow["command"] == '"DEBUG" "SLEEP" "0.01"'
    assert slow["us"] >= 10_000
    for bad in ("x", "-1", "9" * 30, "%B2"):
        assert ask(port, f"/node.json?after={bad}")[0].status == 400, bad


def test_each_user_sees_what_they_may_ask_for(start_node: Start) -> None:
    port = free_port()
    node = start_node(metrics_port=port, requirepass="secret")
    with node.client() as client:
        client.must("AUTH", "secret")
        client.must("ACL", "SETUSER", "eyes", "on", ">look", "+info")
        for path in ("/", "/node.json", "/cluster.json", "/slow.json"):
            answer, body = ask(port, path)
            assert answer.status == 401, path
            assert answer.headers["WWW-Authenticate"].startswith("Basic ")
            assert b"shardkv_version" not in body
            assert ask(port, path, headers=basic("default:wrong"))[0].status == 401
            assert ask(port, path, headers=basic("default:secret"))[0].status == 200
        assert ask(port, "/", headers=basic("eyes:look"))[0].status == 200
        assert ask(port, "/node.json", headers=basic("eyes:look"))[0].status == 200
        refused, body = ask(port, "/slow.json", headers=basic("eyes:look"))
        assert (refused.status, body) == (
            403,
            b"This user may not run SLOWLOG GET. It needs the ACL rule +slowlog|get.\n",
        )
        assert ask(port, "/cluster.json", headers=basic("eyes:look"))[0].status == 403
        client.must("ACL", "SETUSER", "eyes", "-info")
        for path in ("/", "/metrics", "/targets"):
            refused, body = ask(port, path, headers=basic("eyes:look"))
            assert (refused.status, body) == (403, b"This user may not run INFO. It needs the ACL rule +info.\n")
    prompt, body = ask(port, "/")
    assert "the user name is default" in prompt.headers["WWW-Authenticate"]
    assert b"the user name default" in body
    assert ask(port, "/", headers=basic(":secret"))[0].status == 200
    with node.client() as client:
        client.pipeline([("AUTH", "secret"), ("ACL", "SETUSER", "default", "nopass", "-info")])
    assert ask(port, "/")[0].status == 401


def test_without_a_password_no_other_name_leads_here(start_node: Start) -> None:
    """This prevents DNS rebinding."""
    port = free_port()
    node = start_node(metrics_port=port)
    for name, status in (
        ("localhost:9121", 200),
        ("127.0.0.1", 200),
        ("[::1]:9121", 200),
        ("kv.localhost", 200),
        ("attacker.example:9121", 403),
        ("attacker.example", 403),
        ("localhost.attacker.example", 403),
    ):
        for path in ("/", "/slow.json"):
            assert ask(port, path, headers={"Host": name})[0].status == status, name
    with node.client() as client:
        client.must("CONFIG", "SET", "requirepass", "secret")
    assert ask(port, "/", headers={"Host": "kv.example", **basic("default:secret")})[0].status == 200


def test_the_page_is_whole_and_puts_no_text_in_as_markup() -> None:
    for path in FOLDER.iterdir():
        source = path.read_text().replace("http://www.w3.org/2000/svg", "")
        assert not re.search(r"https?://|@import|url\(", source), path
        assert not re.search(r"innerHTML|outerHTML|insertAdjacentHTML|document\.write|\beval\b|srcdoc", source), path


# ---- in a browser


def test_a_person_sees_what_the_node_does(browser: Browser, start_node: Start) -> None:
    port = free_port()
    node = start_node(metrics_port=port, slowlog_log_slower_than=0)
    browser.open(f"http://127.0.0.1:{port}/")
    with node.client() as client:
        client.must("SET", MARKUP, "x")
        client.must("CLIENT", "SETNAME", "<b>me</b>")
        browser.wait_for(lambda page: MARKUP.replace('"', '\\"') in page.text("#slow"), "the slow log")
        client.must("CONFIG", "SET", "slowlog-log-slower-than", -1)
        browser.wait_for(lambda page: "Off" in page.text("#slow-summary"))
    assert browser.run("document.querySelectorAll('#slow img, #slow script, #slow b').length") == 0
    assert browser.run("document.title") == f"127.0.0.1:{node.port} – shardkv"
    assert "SET" in browser.text("#commands")
    assert browser.text("#replication-summary") == "Primary without replicas"
    assert browser.run("document.getElementById('cluster').hidden")
    browser.wait_for(lambda page: "Keys\n1" in page.text("#numbers"), "the number of keys")
    assert all(url.startswith((f"http://127.0.0.1:{port}/", "data:")) for url in browser.requested)


def test_a_hidden_page_sends_no_requests(browser: Browser, start_node: Start) -> None:
    port = free_port()
    start_node(metrics_port=port)
    browser.open(f"http://127.0.0.1:{port}/")
    browser.wait_for(lambda page: page.text("#numbers"))

    def hide(hidden: bool) -> None:
        browser.run(
            f"Object.defineProperty(document, 'hidden', {{get: () => {json.dumps(hidden)}, configurable: true}});"
            "document.dispatchEvent(new Event('visibilitychange'))"
        )

    def asked() -> int:
        return int(browser.run("performance.getEntriesByType('resource').length"))

    hide(True)
    browser.wait_for(lambda page: not page.run("asking"))
    before = asked()
    # Wait for two more samples.
    last = document(port, "/node.json")["next"]
    wait_for(lambda: document(port, "/node.json")["next"] >= last + 2, 10 * STEP_SECONDS)
    assert asked() == before
    hide(False)
    browser.wait_for(lambda page: asked() > before)


def test_the_page_says_so_while_the_node_is_gone_and_goes_on_after(browser: Browser, start_node: Start) -> None:
    port = free_port()
    node = start_node(metrics_port=port)
    browser.open(f"http://127.0.0.1:{port}/")
    browser.wait_for(lambda page: page.text("#numbers"))
    node.kill()
    browser.wait_for(lambda page: page.text("#trouble").startswith("No answer since "))
    assert browser.text("#numbers")
    node.start()
    browser.wait_for(lambda page: page.text("#trouble") == "" and page.run("charts.samples.length") > 0)


@contextmanager
def shown(kv: EngineClient) -> Iterator[str]:
    """The address of the dashboard of an engine in this process."""
    begun, stop = threading.Event(), trio.Event()
    door = socket.create_server(("127.0.0.1", 0))
    door.setblocking(False)
    token: list[trio.lowlevel.TrioToken] = []

    async def serve() -> None:
        server = MetricsServer(kv.engine, lambda peer: False)
        server.listen([door])
        token.append(trio.lowlevel.current_trio_token())
        async with trio.open_nursery() as nursery:
            server.start(nursery)
            begun.set()
            await stop.wait()
            server.close()
            nursery.cancel_scope.cancel()

    thread = threading.Thread(target=trio.run, args=(serve,))
    thread.start()
    assert begun.wait(20)
    try:
        yield f"http://127.0.0.1:{door.getsockname()[1]}/"
    finally:
        token[0].run_sync_soon(stop.set)
        thread.join()


def test_sixty_nodes_fit_on_every_screen_in_light_and_dark(browser: Browser) -> None:
    kv = EngineClient()
    view = thirty_shards()
    job = SimpleNamespace(
        name="a" * 40,
        operation="EXPORT",
        slots=bitmap_of_range(10, 99),
        source=view.myself,
        target=f"{2:040x}",
        created=1_700_000_000,
        updated=1_700_000_000,
        state="streaming",
        message="",
        remaining=12,
        over=False,
    )
    paint(kv.engine, view, [job])
    with shown(kv) as url:
        browser.open(url)
        browser.wait_for(lambda page: "30 shards, 60 nodes" in page.text("#cluster-summary"))
        assert "550 slots not covered" in browser.text("#cluster-summary")
        assert "10.0.2.20:7000 failed" in browser.text("#cluster-summary")
        assert browser.run("document.querySelectorAll('#shards tbody tr').length") == 30
        assert "10-99 (90)" in browser.text("#migrations")
        assert "streaming, 12 keys to resend" in browser.text("#migrations")
        browser.run("byId('map').scrollIntoView()")
        middle = browser.run(
            "(({x, y, width, height}) => [x + width / 2, y + height / 2])"
            "(document.querySelector('#map svg').getBoundingClientRect())"
        )
        browser.tell("Input.dispatchMouseEvent", type="mouseMoved", x=middle[0], y=middle[1])
        browser.wait_for(lambda page: re.fullmatch(r"Slot 82\d\d: 10\.0\.0\.30:7000", page.text("#map-place")))
        browser.run("clusterView.draw(known.cluster, {})")
        assert browser.run("document.querySelectorAll('#map .picked').length") == 1
        for width, dark in ((360, False), (390, False), (800, True), (1280, False), (2560, True)):
            browser.look(width, 900, dark=dark)
            assert browser.run("document.documentElement.scrollWidth <= innerWidth"), width
            assert browser.run(FAINT) == [], (width, dark)
            assert browser.run(CUT_NUMBERS) == [], width


#: The numbers that do not fit into their section.
CUT_NUMBERS = """[...document.querySelectorAll("td.number, dd, figure text")].filter((element) => {
  const own = element.getBoundingClientRect(), frame = element.closest("section").getBoundingClientRect();
  return element.checkVisibility() && (own.left < frame.left || own.right > frame.right);
}).map((element) => element.textContent)"""

#: The texts with too little contrast (WCAG AA requires 4.5 to 1).
FAINT = """(() => {
  const numbers = (colour) => colour.match(/[\\d.]+/g).map(Number);
  const light = (colour) => numbers(colour).slice(0, 3).map((part) => part / 255)
    .map((part) => (part <= 0.04045 ? part / 12.92 : ((part + 0.055) / 1.055) ** 2.4))
    .reduce((sum, part, place) => sum + part * [0.2126, 0.7152, 0.0722][place], 0);
  const behind = (element) => {
    const colour = getComputedStyle(element).backgroundColor;
    return numbers(colour)[3] === 0 && element.parentElement ? behind(element.parentElement) : colour;
  };
  return [...document.querySelectorAll("body *")].filter((element) =>
    element.checkVisibility() && [...element.childNodes].some((node) => node.nodeType === 3 && node.data.trim())
  ).filter((element) => {
    const svg = element instanceof SVGElement, style = getComputedStyle(element);
    const pair = [light(svg ? style.fill : style.color), light(behind(element))].sort((a, b) => b - a);
    return (pair[0] + 0.05) / (pair[1] + 0.05) < 4.5;
  }).map((element) => element.outerHTML.slice(0, 200));
})()"""


def test_the_keyboard_reaches_everything(browser: Browser) -> None:
    def press(key: str, code: int) -> None:
        for kind in ("keyDown", "keyUp"):
            browser.tell("Input.dispatchKeyEvent", type=kind, key=key, code=key, windowsVirtualKeyCode=code)

    with shown(EngineClient()) as url:
        browser.open(url)
        browser.wait_for(lambda page: page.run("charts.samples.length") >= 2)
        reached = []
        for _ in range(7):
            press("Tab", 9)
            reached.append(browser.run("document.activeElement.id || document.activeElement.localName"))
        assert reached[:3] == ["input", "pause", "figure"]
        assert reached.count("figure") == 4
        browser.run("document.querySelector('figure').focus()")
        press("ArrowLeft", 37)
        times = browser.run("[...document.querySelectorAll('figcaption .soft')].map((time) => time.textContent)")
        assert len(times) == 4  # all charts show the same moment
        assert len(set(times)) == 1
        press("Escape", 27)
        assert browser.run("document.querySelectorAll('figcaption .soft').length") == 0
        assert browser.run("document.querySelectorAll('figure svg[role=img][aria-label]').length") == 4


def test_a_node_that_holds_replies_gets_a_chart_of_their_waits(browser: Browser) -> None:
    kv = EngineClient()
    with shown(kv) as url:
        browser.open(url)
        browser.wait_for(lambda page: page.run("charts.samples.length") >= 1)
        assert "Wait for the quorum" not in browser.text("#charts")
        kv.engine.statistics.stats.quorum_waits.add(0.3, 1)
        browser.wait_for(lambda page: "Wait for the quorum" in page.text("#charts"))
