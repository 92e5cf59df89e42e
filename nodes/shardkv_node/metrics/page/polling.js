// Polls the node every two seconds, one request at a time, except while the page is hidden.
"use strict";

const POLL_MS = 2000, CLUSTER_MS = 5000, PATIENCE_MS = 10000;

const charts = new Charts(byId("charts"), [
  new Chart("Commands per second", [["commands", ""]], short, linear(10)),
  new Chart("Command latency", [["p50_us", "p50"], ["p99_us", "p99"]], microseconds, logarithmic),
  new Chart("Memory", [["memory", "used"], ["resident", "process"]], bytes, linear(1024)),
  new Chart("Network per second", [["received", "in"], ["sent", "out"]], bytes, linear(1024)),
]);
/** Only a node that has held a reply gets this chart. */
const quorumChart = new Chart("Wait for the quorum", [["quorum_p50_us", "p50"], ["quorum_longest_us", "longest"]], microseconds, logarithmic);
const clusterView = new ClusterView();
const commands = new Commands();
const known = { run: null, next: 0, cluster: null, clusterAt: -Infinity, slow: -1, entries: [], refused: new Map(), answeredAt: null };
/** A proxy may serve the page under a path. */
const HOME = location.origin + location.pathname.replace(/\/?$/, "/");
let timer = 0, asking = false, paused = false;

class Refusal extends Error {}

/** A document of the node; null if this user may not see it. Throws when there is no answer. */
async function ask(path) {
  const name = path.split("?")[0];
  if (known.refused.has(name) && name !== "node.json") return null;
  const answer = await fetch(HOME + path, { cache: "no-store", signal: AbortSignal.timeout(PATIENCE_MS) });
  if (answer.status === 403) {
    known.refused.set(name, (await answer.text()).trim());
    return null;
  }
  // A proxy answers in the place of a node that is gone.
  if (answer.status >= 502) throw new Error(answer.statusText);
  if (!answer.ok) throw new Refusal((await answer.text()).trim());
  return answer.json();
}

/** The samples that are new; all of them after a restart of the node. */
async function news() {
  let report = await ask(`node.json?after=${known.next}`);
  if (report && report.info.run_id !== known.run) {
    if (known.next) report = await ask("node.json");
    Object.assign(known, { run: report.info.run_id, slow: -1, clusterAt: -Infinity });
    charts.samples = [];
    commands.before = [];
  }
  if (!report) throw new Refusal(known.refused.get("node.json"));
  const samples = report.samples.map((row) => Object.fromEntries(report.columns.map((column, place) => [column, row[place]])));
  charts.samples = [...charts.samples, ...samples].slice(-report.kept);
  if (!charts.charts.includes(quorumChart) && samples.some((sample) => sample.quorum_p50_us !== null)) charts.add(quorumChart);
  charts.pause = 3 * report.step_seconds;
  known.next = report.next;
  return report;
}

async function poll() {
  clearTimeout(timer);
  if (asking || paused || document.hidden) return;
  asking = true;
  try {
    const report = await news();
    known.answeredAt = Date.now() / 1000;
    if (performance.now() - known.clusterAt >= CLUSTER_MS) {
      known.cluster = await ask("cluster.json");
      known.clusterAt = performance.now();
    }
    if (report.slow_commands !== known.slow) {
      known.entries = (await ask("slow.json")) || [];
      known.slow = report.slow_commands;
    }
    draw(report);
    trouble("");
  } catch (error) {
    const shown = known.answeredAt ? `No answer since ${moment(known.answeredAt)}. The whole page shows that moment.` : "No answer.";
    trouble(error instanceof Refusal ? `${shown} ${error.message}` : shown);
  }
  asking = false;
  timer = setTimeout(poll, POLL_MS);
}

function draw(report) {
  showFacts(report, known.cluster);
  clusterView.draw(known.cluster, report.info);
  showNumbers(report, charts.samples.at(-1));
  charts.draw();
  showReplication(report);
  showDisk(report);
  commands.draw(report);
  const selection = getSelection();
  if (selection.isCollapsed || !byId("slow").contains(selection.anchorNode)) showSlow(report, known.entries);
  // A script stops the node's samples, and its news of the cluster.
  document.body.classList.toggle("busy", report.info.shardkv_not_ready_code === "busy-script");
  if (known.refused.has("slow.json")) say("slow-summary", known.refused.get("slow.json"));
  say("cluster-denied", (report.info.redis_mode === "cluster" && known.refused.get("cluster.json")) || "");
}

/** Reports an error once. The data shown meanwhile is stale. */
function trouble(text) {
  say("trouble", text);
  if (text) byId("state")?.replaceWith(element("li", { id: "state" }, "state unknown"));
  document.body.classList.toggle("stale", Boolean(text));
}

document.addEventListener("visibilitychange", poll);
byId("pause").addEventListener("click", () => {
  paused = !paused;
  byId("pause").setAttribute("aria-pressed", String(paused));
  byId("pause").textContent = paused ? "Paused" : "Pause";
  poll();
});
byId("controls").addEventListener("change", (event) => {
  charts.minutes = Number(event.target.value);
  charts.draw();
});
poll();
