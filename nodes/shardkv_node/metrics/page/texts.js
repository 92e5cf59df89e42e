// How numbers, times and elements are written. Texts reach the page as text, never as markup.
"use strict";

const byId = (id) => document.getElementById(id);

/** An element with attributes and children: other elements, or texts. */
function element(name, attributes = {}, ...children) {
  const made = document.createElement(name);
  for (const [key, value] of Object.entries(attributes)) {
    if (value !== null && value !== false) made.setAttribute(key, value === true ? "" : value);
  }
  made.append(...children.filter((child) => child !== null && child !== undefined));
  return made;
}

/** The same for SVG. */
function drawing(name, attributes = {}, ...children) {
  const made = document.createElementNS("http://www.w3.org/2000/svg", name);
  for (const [key, value] of Object.entries(attributes)) made.setAttribute(key, value);
  made.append(...children);
  return made;
}

/** 12, 3.4k, 5.6M: three digits are enough to compare. */
function short(value) {
  if (value < 1000) return value < 10 && value % 1 ? value.toFixed(1) : String(Math.round(value));
  const power = Math.min(3, Math.floor(Math.log10(value) / 3 + 1e-9));
  const scaled = value / 1000 ** power;
  return (scaled < 100 ? scaled.toFixed(1).replace(/\.0$/, "") : Math.round(scaled)) + " kMG"[power];
}

const whole = (value) => Math.round(value).toLocaleString("en");

function bytes(value) {
  const power = value < 1024 ? 0 : Math.min(4, Math.floor(Math.log2(value) / 10));
  const scaled = value / 1024 ** power;
  return `${power && scaled < 100 ? scaled.toFixed(1) : Math.round(scaled)} ${["B", "KiB", "MiB", "GiB", "TiB"][power]}`;
}

function microseconds(value) {
  const digits = (number) => (number < 10 ? number.toFixed(1).replace(/\.0$/, "") : String(Math.round(number)));
  if (value < 1000) return `${digits(value)} µs`;
  return value < 1e6 ? `${digits(value / 1000)} ms` : `${digits(value / 1e6)} s`;
}

/** 3 d 4 h, 5 min 6 s: the two largest units. */
function duration(seconds) {
  const parts = [];
  for (const [unit, length] of [["d", 86400], ["h", 3600], ["min", 60], ["s", 1]]) {
    const count = Math.floor(seconds / length);
    seconds -= count * length;
    if (count || (unit === "s" && !parts.length)) parts.push(`${count} ${unit}`);
  }
  return parts.slice(0, 2).join(" ");
}

const clock = (unix) => new Date(unix * 1000).toLocaleTimeString("en-GB");

/** Today's times as times, others with their day. */
function moment(unix) {
  const at = new Date(unix * 1000);
  return (at.toDateString() === new Date().toDateString() ? "" : `${at.toLocaleDateString("en-CA")} `) + clock(unix);
}

const count = (number, what) => `${whole(number)} ${what}${number === 1 ? "" : "s"}`;

/** Leaves a text alone that has not changed, so that a screen reader does not repeat it. */
function say(id, text) {
  if (byId(id).textContent !== text) byId(id).textContent = text;
}

/** Fills a table: columns are [heading, class], cells texts or elements. Nothing at all without rows. */
function fill(table, columns, rows) {
  if (!rows.length) return table.replaceChildren();
  const head = element("tr", {}, ...columns.map(([name, kind]) => element("th", { scope: "col", class: kind || null }, name)));
  const body = rows.map((cells) => {
    const row = element("tr", cells.attributes || {});
    cells.forEach((cell, place) =>
      row.append(element(place ? "td" : "th", { scope: place ? null : "row", class: columns[place][1] || null }, cell)));
    return row;
  });
  return table.replaceChildren(element("thead", {}, head), element("tbody", {}, ...body));
}
