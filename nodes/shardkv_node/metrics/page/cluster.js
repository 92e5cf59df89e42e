// The cluster as this node sees it: slot owners and migrations.
"use strict";

const SLOTS = 16384, ROWS = 64, COLUMNS = SLOTS / ROWS, COLOURS = 6;

const addressOf = (node) => (node.ip ? `${node.ip.includes(":") ? `[${node.ip}]` : node.ip}:${node.port}` : `:${node.port}`);
const slotsIn = (ranges) => ranges.reduce((sum, [first, last]) => sum + last - first + 1, 0);
const rangesText = (ranges) => ranges.map(([first, last]) => (first === last ? `${first}` : `${first}-${last}`)).join(", ");

/** What is wrong with a node, in a word; empty for a healthy one. */
function faultOf(node) {
  for (const [flag, word] of [["fail", "failed"], ["fail?", "suspected"], ["handshake", "joining"], ["noaddr", "address unknown"]]) {
    if (node.flags.includes(flag)) return word;
  }
  return node.connected ? "" : "no link";
}

/** The primaries by their first slot (those without any last), each with its replicas. colours: by the primary's id; one
 *  that is new gets the next. */
function shardsOf(nodes, colours) {
  const heads = nodes.filter((node) => !node.primary && node.flags.includes("master"));
  const first = (node) => (node.slots.length ? node.slots[0][0] : SLOTS);
  heads.sort((a, b) => first(a) - first(b) || addressOf(a).localeCompare(addressOf(b)));
  for (const primary of heads) if (!colours.has(primary.id)) colours.set(primary.id, `c${colours.size % COLOURS}`);
  return heads.map((primary) => ({
    primary,
    colour: colours.get(primary.id),
    broken: primary.flags.includes("fail") || primary.flags.includes("fail?"),
    replicas: nodes.filter((node) => node.primary === primary.id),
  }));
}

/** Ranges of slots as an SVG path: the slots go down column after column, so that a range is a band from left to right. */
function outline(ranges) {
  let path = "";
  for (let [first, last] of ranges) {
    while (first <= last) {
      const column = Math.floor(first / ROWS), from = first % ROWS;
      const columns = from ? 0 : Math.floor((last - first + 1) / ROWS);
      const height = columns ? ROWS : Math.min(ROWS - from, last - first + 1);
      path += `M${column} ${from}h${columns || 1}v${height}h${-(columns || 1)}z`;
      first += height * (columns || 1);
    }
  }
  return path;
}

class ClusterView {
  constructor() {
    this.map = byId("map");
    this.picture = drawing("svg", { viewBox: `0 0 ${COLUMNS} ${ROWS}`, preserveAspectRatio: "none", role: "img", "shape-rendering": "crispEdges" });
    this.map.append(this.picture);
    this.shards = [];
    this.colours = new Map();
    this.picked = null;
    this.picture.addEventListener("pointermove", (event) => this.describe(event));
    this.picture.addEventListener("pointerleave", () => this.pick(null));
  }

  /** info: that of this node, which alone knows whether it is ready. */
  draw(report, info) {
    for (const id of ["cluster", "migrations-section"]) byId(id).hidden = !report;
    if (!report) return;
    this.shards = shardsOf(report.nodes, this.colours);
    const names = new Map(report.nodes.map((node) => [node.id, addressOf(node)]));
    const isReady = !info.shardkv_not_ready;
    this.summary(report, isReady);
    this.picture.replaceChildren(
      ...this.shards.map((shard) => drawing("path", { class: shard.broken ? "broken" : shard.colour, d: outline(shard.primary.slots) })),
      ...report.migrations.filter(isGoingOn).map((job) => drawing("path", { class: "moving", d: outline(job.slots) })),
    );
    this.mark(); // what is under the pointer stays picked
    this.picture.setAttribute("aria-label", "Which shard serves which slots; the table below has the same data");
    fill(byId("shards"), [["Primary"], ["State"], ["Slots", "number"], ["Keys", "number"], ["Replicas", "breaks"], ["Ranges", "breaks minor"]],
      this.shards.map((shard) => this.row(shard, report.myself, isReady)));
    [...byId("shards").querySelectorAll("tbody tr")].forEach((row, place) => {
      row.onpointerenter = () => this.pick(place);
      row.onpointerleave = () => this.pick(null);
    });
    migrations(report, names);
  }

  summary(report, isReady) {
    const covered = this.shards.reduce((sum, shard) => sum + (shard.primary.flags.includes("fail") ? 0 : slotsIn(shard.primary.slots)), 0);
    const faults = report.nodes.filter(faultOf).map((node) => `${addressOf(node)} ${faultOf(node)}`);
    if (!isReady) faults.unshift("This node is not ready");
    const missing = covered < SLOTS ? element("span", { class: "bad" }, `${count(SLOTS - covered, "slot")} not covered`) : "all slots covered";
    byId("cluster-summary").replaceChildren(
      `${count(this.shards.filter((shard) => shard.primary.slots.length).length, "shard")}, ${count(report.nodes.length, "node")}, `, missing,
      ...(faults.length ? [". ", element("span", { class: "bad" }, faults.join(", "))] : []),
    );
  }

  row(shard, myself, isReady) {
    const named = (node) => {
      const fault = faultOf(node);
      return [
        element("span", { class: "code", title: node.hostname || node.id }, addressOf(node)),
        node.id === myself ? element("span", { class: "soft" }, " this node") : null,
        fault ? element("span", { class: "bad" }, ` ${fault}`) : null,
        node.primary && !fault && typeof node.in_sync === "boolean"
          ? element("span", { class: node.in_sync ? "good" : "soft" }, node.in_sync ? " in sync" : " not in sync") : null,
      ].filter(Boolean);
    };
    const { primary, replicas } = shard, fault = faultOf(primary);
    const state = primary.id === myself ? [isReady ? "good" : "bad", isReady ? "ready" : "not ready"] : [fault ? "bad" : "soft", fault || "reachable"];
    const others = replicas.flatMap((node, place) => [...(place ? [", "] : []), ...named(node)]);
    return [
      element("span", {}, element("span", { class: `swatch ${shard.broken ? "broken" : shard.colour}` }), ...named(primary).filter((part) => part.className !== "bad")),
      element("span", { class: state[0] }, state[1]),
      whole(slotsIn(primary.slots)),
      shard.broken ? "–" : whole(primary.keys),
      element("span", {}, ...(others.length ? others : [element("span", { class: "soft" }, "none")])),
      rangesText(primary.slots.slice(0, 6)) + (primary.slots.length > 6 ? ` and ${primary.slots.length - 6} more` : ""),
    ];
  }

  /** Show one shard alone on the map; null: all of them. */
  pick(place) {
    this.picked = place;
    this.mark();
    if (place === null) byId("map-place").textContent = "";
  }

  mark() {
    this.map.classList.toggle("picking", this.picked !== null);
    [...this.picture.children].forEach((path, number) => path.classList.toggle("picked", number === this.picked));
  }

  /** Describe the slot under the pointer. */
  describe(event) {
    const box = this.picture.getBoundingClientRect();
    const within = (part, cells) => Math.min(cells - 1, Math.max(0, Math.floor(part * cells)));
    const slot = within((event.clientX - box.left) / box.width, COLUMNS) * ROWS + within((event.clientY - box.top) / box.height, ROWS);
    const place = this.shards.findIndex((shard) => shard.primary.slots.some(([first, last]) => first <= slot && slot <= last));
    this.pick(place < 0 ? null : place);
    byId("map-place").textContent = `Slot ${slot}: ${place < 0 ? "not covered" : addressOf(this.shards[place].primary)}`;
  }
}

const isGoingOn = (job) => !["success", "failed", "cancelled"].includes(job.state);

/** This node's running and recent migrations. */
function migrations(report, names) {
  const jobs = [...report.migrations].reverse(), going = jobs.filter(isGoingOn).length;
  const open = Object.keys(report.open_slots.migrating).length + Object.keys(report.open_slots.importing).length;
  const texts = [jobs.length ? `${going || "None"} in progress from or to this node` : "No recent migrations on this node"];
  if (open) texts.push(`${count(open, "slot")} opened manually`);
  byId("migrations-summary").textContent = texts.join("; ");
  const name = (id) => element("span", { class: "code" }, names.get(id) || id.slice(0, 8));
  fill(byId("migrations"), [["Slots", "breaks"], ["From"], ["To"], ["State", "breaks"], ["Since", "minor"]], jobs.map((job) => [
    `${rangesText(job.slots.slice(0, 3))}${job.slots.length > 3 ? " …" : ""} (${slotsIn(job.slots)})`,
    name(job.source), name(job.target),
    element("span", { class: job.state === "failed" ? "bad" : null },
      `${job.state}${job.message ? `: ${job.message}` : ""}${isGoingOn(job) && job.remaining ? `, ${count(job.remaining, "key")} to resend` : ""}`),
    moment(job.created),
  ]));
}
