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
const known = { run: null, next: 0, cluster: null, clusterAt: -Infinity, slow: -1, entries: [], refused: new Set() };
let timer = 0, asking = false, paused = false;

/** A document of the node; null if this user may not see it. Throws when there is no answer. */
async function ask(path) {
  const name = path.split("?")[0];
  if (known.refused.has(name)) return null;
  const answer = await fetch(path, { cache: "no-store", signal: AbortSignal.timeout(PATIENCE_MS) });
  if (answer.status === 403) {
    known.refused.add(name);
    return null;
  }
  if (!answer.ok) throw new Error((await answer.text()).trim());
  return answer.json();
}

/** The samples that are new; all of them after a restart of the node. */
async function news() {
  let report = await ask(`/node.json?after=${known.next}`);
  if (report && report.info.run_id !== known.run) {
    if (known.next) report = await ask("/node.json");
    Object.assign(known, { run: report.info.run_id, slow: -1, clusterAt: -Infinity });
    charts.samples = [];
    commands.before = [];
  }
  if (!report) throw new Error("This user may not run INFO.");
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
    if (performance.now() - known.clusterAt >= CLUSTER_MS) {
      known.cluster = await ask("/cluster.json");
      known.clusterAt = performance.now();
      clusterView.draw(known.cluster);
    }
    if (report.slow_commands !== known.slow) {
      known.entries = (await ask("/slow.json")) || [];
      known.slow = report.slow_commands;
    }
    draw(report);
    trouble("");
  } catch (error) {
    trouble(`No answer since ${trouble.since || clock(Date.now() / 1000)}: ${error.message}`);
  }
  asking = false;
  timer = setTimeout(poll, POLL_MS);
}

function draw(report) {
  showFacts(report, known.cluster);
  showNumbers(report, charts.samples.at(-1));
  charts.draw();
  showReplication(report);
  showDisk(report);
  commands.draw(report);
  showSlow(report, known.entries);
  if (known.refused.has("/slow.json")) byId("slow-summary").textContent = "This user may not run SLOWLOG GET";
}

/** Reports an error once. The data shown meanwhile is stale. */
function trouble(text) {
  trouble.since = text ? trouble.since || clock(Date.now() / 1000) : null;
  if (byId("trouble").textContent !== text) byId("trouble").textContent = text;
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
