// The theme searches for each word as a prefix, so "a" matches everything and "replace" misses "Replacing". A word with
// a weight is searched by its stem instead. Only the last word, which may be unfinished, is also a prefix.
"use strict";

const QUERY_MESSAGE = 2, ARTICLES = ["a", "an", "the"];

function byStems(query) {
  const words = query.split(/[\s,?]+|\b-\b/).filter((word) => word && !ARTICLES.includes(word.toLowerCase()));
  if (!words.length || !words.every((word) => /^\w+$/.test(word))) return query;
  return [...words.map((word) => `${word}^1`), words.at(-1)].join(" ");
}

const post = Worker.prototype.postMessage;
Worker.prototype.postMessage = function (message) {
  post.call(this, message.type === QUERY_MESSAGE ? { ...message, data: byStems(message.data) } : message);
};
