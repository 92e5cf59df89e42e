// The node itself: identity, activity, replication, persistence and commands.
"use strict";

/** The window for command statistics, in seconds. */
const COMMANDS_SECONDS = 30, COMMANDS_SHOWN = 12;
/** A replica acknowledges each second. After so many seconds without that, it is shown as silent. */
const SILENT_SECONDS = 3;

function showFacts(report, cluster) {
  const { info } = report;
  const me = cluster?.nodes.find((node) => node.id === cluster.myself);
  const name = me?.ip ? addressOf(me) : `${location.hostname}:${info.tcp_port}`;
  byId("name").textContent = name;
  document.title = `${name} – shardkv`;
  const reason = info.shardkv_not_ready;
  say("not-ready", reason && `This node is not ready (${info.shardkv_phase}): ${reason}.`);
  say("losses", report.losses);
  byId("facts").replaceChildren(
    element("li", {}, info.role === "slave" ? "replica" : "primary"),
    element("li", { id: "state", class: reason ? "bad" : "good" }, reason ? "not ready" : "ready"),
    element("li", {}, `up ${duration(info.uptime_in_seconds)}`),
    element("li", { title: `compatible with Redis ${info.redis_version}` }, `shardkv ${info.shardkv_version}`),
  );
}

function showNumbers(report, sample) {
  if (!sample) return;
  const asked = sample.hits + sample.misses;
  const limit = report.maxmemory ? ` of ${bytes(report.maxmemory)}` : "";
  const numbers = [
    ["Commands per second", short(sample.commands)],
    ["Memory", `${bytes(sample.memory)}${limit}`],
    ["Keys", whole(sample.keys)],
    ["Clients", whole(sample.clients)],
    ["Hits", asked ? `${Math.round((100 * sample.hits) / asked)} %` : "–"],
    ["CPU", `${Math.round(100 * sample.cpu)} %`],
    ["Expired, evicted per second", `${short(sample.expired)}, ${short(sample.evicted)}`],
    ["Errors per second", short(sample.errors)],
  ];
  byId("numbers").replaceChildren(...numbers.map(([name, value]) => element("div", {}, element("dt", {}, name), element("dd", {}, value))));
}

/** ip=…,port=…,state=…,offset=…,lag=… as an object. */
const fieldsOf = (text) => Object.fromEntries(text.split(",").map((pair) => pair.split(/=(.*)/s, 2)));

function stateOf(replica) {
  if (replica.state !== "online") return replica.state.replaceAll("_", " ");
  return replica.lag >= SILENT_SECONDS ? element("span", { class: "bad" }, "silent") : element("span", { class: "good" }, "online");
}

function showReplication({ info }) {
  const replicas = Object.keys(info).filter((name) => /^slave\d+$/.test(name)).map((name) => fieldsOf(info[name]));
  const summary = byId("replication-summary");
  if (info.role === "slave") {
    const up = info.master_link_status === "up";
    const link = up ? `last I/O ${duration(Math.max(0, info.master_last_io_seconds_ago))} ago`
      : info.master_sync_in_progress ? `full sync, ${info.master_sync_perc || 0} %` : "link down";
    summary.replaceChildren("Replica of ", element("span", { class: "code" }, `${info.master_host}:${info.master_port}`), ", ",
      element("span", { class: up ? "good" : "bad" }, link));
  } else {
    summary.textContent = replicas.length ? `Primary with ${count(replicas.length, "replica")}` : "Primary without replicas";
  }
  fill(byId("replicas"), [["Replica"], ["State"], ["Lag", "number"], ["Last ack", "number"]], replicas.map((replica) => [
    element("span", { class: "code" }, `${replica.ip}:${replica.port}`),
    stateOf(replica),
    bytes(Math.max(0, info.master_repl_offset - replica.offset)),
    `${duration(Number(replica.lag))} ago`,
  ]));
}

function showDisk({ info }) {
  const now = info.server_time_usec / 1e6;
  const ago = (unix) => `${duration(Math.max(0, now - unix))} ago`;
  const lines = [];
  if (info.loading) lines.push([`Loading, ${info.loading_loaded_perc || 0} %`]);
  if (info.rdb_last_bgsave_status === "ok") {
    lines.push([`Snapshot ${info.rdb_saves ? ago(info.rdb_last_save_time) : "not written since the start"}, ${count(info.rdb_changes_since_last_save, "change")} since`]);
  } else lines.push(["The last snapshot could not be written: the node's log says why", "bad"]);
  if (info.rdb_bgsave_in_progress) lines.push([`A snapshot is being written, ${info.current_fork_perc} %`]);
  lines.push(!info.aof_enabled ? ["AOF off (appendonly no)"]
    : info.aof_last_write_status === "ok" ? [`AOF: ${bytes(info.aof_current_size)}`] : ["The AOF cannot be written: the node's log says why", "bad"]);
  if (info.aof_rewrite_in_progress) lines.push([`AOF rewrite in progress, ${info.current_fork_perc} %`]);
  byId("disk").replaceChildren(...lines.map(([text, kind]) => element("li", { class: kind || null }, text)));
}

class Commands {
  constructor() { this.before = []; }

  /** Recent commands, by total time. */
  draw(report) {
    const now = report.info.server_time_usec / 1e6;
    this.before.push({ now, commands: report.commands });
    while (this.before.length > 2 && this.before[1].now <= now - COMMANDS_SECONDS) this.before.shift();
    const first = this.before.length > 1 ? this.before[0] : { now: now - report.info.uptime_in_seconds, commands: {} };
    const seconds = Math.max(1, now - first.now);
    const rows = Object.entries(report.commands).map(([name, [calls, took]]) => {
      const [callsBefore, tookBefore] = first.commands[name] || [0, 0];
      const anew = calls < callsBefore; // CONFIG RESETSTAT
      return { name: name.replace("|", " ").toUpperCase(), calls: anew ? calls : calls - callsBefore, took: anew ? took : took - tookBefore };
    }).filter((row) => row.calls).sort((a, b) => b.took - a.took);
    const all = rows.reduce((sum, row) => sum + row.took, 0) || 1;
    byId("commands-summary").textContent = `By total time in the last ${duration(seconds)}${rows.length ? "" : ": none"}`;
    fill(byId("commands"), [["Command"], ["Calls/s", "number"], ["Per call", "number"], ["Share of time"]], rows.slice(0, COMMANDS_SHOWN).map((row) => [
      element("span", { class: "code" }, row.name),
      short(row.calls / seconds),
      microseconds(row.took / row.calls),
      element("span", {}, element("meter", { value: row.took / all, "aria-hidden": "true" }), ` ${Math.round((100 * row.took) / all)} %`),
    ]));
  }
}

function showSlow(report, entries) {
  const limit = report.slower_than_us;
  byId("slow-summary").textContent = limit < 0 ? "Off (slowlog-log-slower-than -1)"
    : `Commands that took ${microseconds(limit)} or longer${entries.length ? ", the newest first" : ": none"}`;
  fill(byId("slow"), [["When"], ["Duration", "number"], ["Command", "breaks"], ["Client", "minor"]], entries.map((entry) => [
    moment(entry.at), microseconds(entry.us), element("span", { class: "code" }, entry.command),
    element("span", { class: "code" }, entry.name ? `${entry.client} ${entry.name}` : entry.client),
  ]));
}
