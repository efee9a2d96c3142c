"use strict";
// Decides where a chart has a gap, and how long a state lasts. Drawing across missing readings would invent them.

/** @typedef {{from: number, to: number, state: "true"|"false"|"mixed"}} StateBand */

// The usual interval is only trusted with this many intervals to compare.
const intervalsMin = 3;

/** @param {Point[]} points @param {number} step @returns {number} the longest interval that is not a gap */
function gapLimit(points, step) {
  const intervals = points.slice(1).map((p, i) => p.t - points[i].t).sort((a, b) => a - b);
  const usual = intervals.length < intervalsMin ? step : intervals[(intervals.length - 1) >> 1];
  // Readings near the edge of a minute fall into either one, so a single empty minute proves nothing.
  return usual === step && step > 60000 ? 1.5 * step : 1.5 * usual + step;
}
/**
 * @param {Point[]} points @param {number} step @param {number} [held] how long a gateway may hold readings back
 * @returns {Point[][]} the points, split at each gap
 */
function segments(points, step, held = 0) {
  const limit = gapLimit(points, step) + held, out = /** @type {Point[][]} */ ([]);
  points.forEach((p, i) => i && p.t - points[i - 1].t <= limit ? out[out.length - 1].push(p) : out.push([p]));
  return out;
}
// stateBands returns the periods of a boolean. A device that reports only changes keeps its state until the next one.
// A device that repeats its state has gaps like any other. The history does not say in which state a mixed point ended.
/** @param {Line} line @param {number} step @param {number} to @returns {StateBand[]} */
function stateBands(line, step, to) {
  const points = line.before ? [line.before, ...line.points] : line.points, current = line.current;
  const stateOf = (/** @type {Point} */ p) => p.l < p.h ? "mixed" : p.h ? "true" : "false";
  const repeats = points.filter((p, i) => i && p.l === p.h && stateOf(p) === stateOf(points[i - 1])).length;
  const regular = repeats >= intervalsMin && repeats > points.length / 2;
  const limit = regular ? gapLimit(points, step) + (current?.interval_ms || 0) : Infinity;
  const end = Math.min(to, serverNow()), out = /** @type {StateBand[]} */ ([]);
  const add = (/** @type {number} */ from, /** @type {number} */ until, /** @type {StateBand["state"]} */ state) => {
    const last = out[out.length - 1];
    if (last && last.state === state && last.to >= from) last.to = Math.max(last.to, until);
    else if (from < until) out.push({ from, to: until, state });
  };
  points.forEach((p, i) => {
    const next = points[i + 1], isCurrent = !next && current !== undefined && current.time < p.t + step;
    const own = Math.min(p.t + step, end), until = next ? next.t : isCurrent && current.silent ? own : end;
    add(p.t, own, stateOf(p));
    if (until - p.t > limit) return;
    if (p.l === p.h) add(own, until, stateOf(p));
    else if (isCurrent) add(own, until, current.value ? "true" : "false");
  });
  return out;
}
