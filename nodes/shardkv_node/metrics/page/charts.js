// Time series charts. They share one cursor, so that values of the same moment can be compared.
"use strict";

const MARGIN = { top: 8, right: 4, bottom: 16, left: 56 };

// A scale takes the lowest and highest value, and gives each value's position (0 to 1) and the axis labels.

/** From zero to a round number of which the half is round, too; base: 10, or 1024 for bytes. */
const linear = (base) => (lowest, highest) => {
  const unit = highest > 0 ? base ** Math.floor(Math.log(highest) / Math.log(base) + 1e-9) : 1;
  const steps = base === 1024 ? [1, 2, 4, 8, 16, 32, 64, 128, 256, 512, 1024] : [1, 2, 4, 6, 8, 10];
  const top = highest > 0 ? unit * steps.find((step) => step * unit >= highest * 0.9999) : 4;
  return { place: (value) => value / top, named: [0, top / 2, top] };
};

/** A logarithmic scale, so that one spike does not flatten the rest. */
const logarithmic = (lowest, highest) => {
  const from = Math.floor(Math.log10(Math.max(lowest, 1))), to = Math.max(from + 1, Math.ceil(Math.log10(Math.max(highest, 1))));
  const powers = Array.from({ length: to - from + 1 }, (_, step) => 10 ** (from + step));
  return { place: (value) => (Math.log10(Math.max(value, 10 ** from)) - from) / (to - from), named: powers };
};

class Chart {
  /** lines: [column, name]; show: a value as text. */
  constructor(title, lines, show, scale) {
    Object.assign(this, { title, lines, show, scale });
    this.caption = element("figcaption");
    this.picture = drawing("svg", { role: "img" });
    this.figure = element("figure", { tabindex: "0" }, this.caption, this.picture);
  }

  /** samples: objects with a time; from, to: the visible range; at: the sample under the cursor, if any. */
  draw(samples, from, to, at, pause) {
    const width = this.picture.clientWidth || 300, height = this.picture.clientHeight || 136;
    const right = width - MARGIN.right, bottom = height - MARGIN.bottom;
    const shown = samples.filter((sample) => sample.at >= from);
    const values = this.lines.flatMap(([column]) => shown.map((sample) => sample[column])).filter((value) => value !== null);
    const highest = values.reduce((a, b) => Math.max(a, b), 0);
    const scale = this.scale(values.reduce((a, b) => Math.min(a, b), highest), highest);
    const x = (time) => MARGIN.left + ((time - from) / (to - from)) * (right - MARGIN.left);
    const y = (value) => bottom - scale.place(value) * (bottom - MARGIN.top);
    const parts = scale.named.flatMap((value) => [
      drawing("path", { class: "grid", d: `M${MARGIN.left} ${Math.round(y(value)) + 0.5}H${right}` }),
      drawing("text", { x: MARGIN.left - 6, y: y(value) + 4, "text-anchor": "end" }, this.show(value)),
    ]);
    for (const [time, anchor] of [[from, "start"], [(from + to) / 2, "middle"], [to, "end"]]) {
      parts.push(drawing("text", { x: x(time), y: height - 2, "text-anchor": anchor }, clock(time).slice(0, 5)));
    }
    this.lines.forEach(([column], number) => {
      let path = "", last = -Infinity;
      for (const sample of shown) {
        const value = sample[column];
        if (value === null) { last = -Infinity; continue; }
        path += `${sample.at - last > pause ? "M" : "L"}${x(sample.at).toFixed(1)} ${y(value).toFixed(1)}`;
        if (sample.at - last > pause) path += "h0.5"; // makes an isolated value visible
        last = sample.at;
      }
      parts.push(drawing("path", { class: `c${number}`, d: path }));
    });
    if (at) parts.push(drawing("path", { class: "cursor", d: `M${x(at.at).toFixed(1)} ${MARGIN.top}V${bottom}` }));
    this.picture.replaceChildren(...parts);
    this.describe(at || shown.at(-1), Boolean(at), highest);
    this.time = (place) => from + ((place - MARGIN.left) / (right - MARGIN.left)) * (to - from);
  }

  /** The caption: the newest values, or those under the cursor. */
  describe(sample, past, highest) {
    const values = this.lines.map(([column, name], number) => {
      const value = sample?.[column] ?? null;
      return element("span", { class: `key c${number}` }, `${name} `, element("b", {}, value === null ? "–" : this.show(value)));
    });
    const when = past ? [element("span", { class: "soft" }, clock(sample.at))] : [];
    this.caption.replaceChildren(element("strong", {}, this.title), ...values, ...when);
    this.picture.setAttribute("aria-label", `${this.title} over time, at most ${this.show(highest)}`);
  }
}

/** The charts of a node, and the cursor that they share. */
class Charts {
  constructor(place, charts) {
    Object.assign(this, { place, charts: [], samples: [], minutes: 5, cursor: null, pause: Infinity });
    for (const chart of charts) this.add(chart);
    new ResizeObserver(() => this.draw()).observe(place);
  }

  add(chart) {
    this.charts.push(chart);
    this.place.append(chart.figure);
    chart.picture.addEventListener("pointermove", (event) => {
      if (chart.time) this.point(chart.time(event.clientX - chart.picture.getBoundingClientRect().left));
    });
    chart.picture.addEventListener("pointerleave", () => this.point(null));
    chart.figure.addEventListener("blur", () => this.point(null));
    chart.figure.addEventListener("keydown", (event) => this.step(event));
  }

  get shown() {
    const to = this.samples.length ? this.samples.at(-1).at : Date.now() / 1000;
    return [to - this.minutes * 60, to];
  }

  /** Put the cursor to the sample nearest to a time; null hides it. */
  point(time) {
    const near = (a, b) => (Math.abs(a.at - time) <= Math.abs(b.at - time) ? a : b);
    const within = time === null ? [] : this.samples.filter((sample) => sample.at >= this.shown[0]);
    this.cursor = within.length ? within.reduce(near) : null;
    this.draw();
  }

  /** Arrow keys move the cursor, Escape hides it. */
  step(event) {
    const way = { ArrowLeft: -1, ArrowRight: 1, PageUp: -15, PageDown: 15 }[event.key];
    if (event.key === "Escape") this.point(null);
    if (!way || !this.samples.length) return;
    event.preventDefault();
    const now = this.cursor ? this.samples.indexOf(this.cursor) : this.samples.length - 1;
    this.point(this.samples[Math.min(this.samples.length - 1, Math.max(0, now + way))].at);
  }

  draw() {
    for (const chart of this.charts) chart.draw(this.samples, ...this.shown, this.cursor, this.pause);
  }
}
