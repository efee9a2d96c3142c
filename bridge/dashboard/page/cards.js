"use strict";
// Devices without a zone. Each has a card with its current values; they are never averaged with each other.

/** @typedef {{d: string, n?: string, t: number, m: Value[], more?: number}} Card */
/** @type {{total: number, list: Card[]}} */
let unzoned = { total: 0, list: [] };
/** @type {Map<string, {root: any, title: any, values: any, foot: any, drawn: string}>} */
const deviceCards = new Map();  // by device
// The newest devices come first. The others wait behind a button, so that the zones stay in view.
const cardsFirst = 12;
let allCards = false;

function drawCards() {
  byId("unzoned").hidden = !unzoned.total;
  byId("unzoned-title").textContent = word("unzoned", { n: whole(unzoned.total) });
  byId("unzoned-all").hidden = unzoned.total <= unzoned.list.length;
  const rest = unzoned.list.length - cardsFirst;
  setText("unzoned-more", rest <= 0 ? "" : allCards ? word("fewer") : word("more", { n: whole(rest) }));
  byId("unzoned-more").setAttribute("aria-expanded", String(allCards));
  const host = byId("unzoned-list"), roots = unzoned.list.slice(0, allCards ? Infinity : cardsFirst).map(deviceCard);
  // Elements that stay in place keep the focus, and a click that has begun.
  if (roots.length === host.children.length && roots.every((root, i) => root === host.children[i])) return;
  host.replaceChildren(...roots);
  for (const [device, c] of deviceCards) if (!c.root.isConnected) deviceCards.delete(device);
}
/** @param {Card} d */
function deviceCard(d) {
  let c = deviceCards.get(d.d);
  if (!c) {
    const root = element("article", "card"), heading = element("h3");
    const title = link(viewLink("history", { device: d.d }), "");
    c = { root, title, values: element("dl"), foot: element("p", "when"), drawn: "" };
    root.dataset.device = c.title.title = d.d;
    heading.append(c.title);
    root.append(heading, c.values, c.foot);
    deviceCards.set(d.d, c);
  }
  const drawn = language + JSON.stringify(d) + moment(d.t);
  if (c.drawn === drawn) return c.root;
  c.drawn = drawn;
  const name = d.n || deviceName(d.d);
  if (c.title.textContent !== name) {
    c.title.replaceChildren(...name.split(/(?<=\/)/).flatMap((level) => [level, element("wbr")]));
  }
  c.values.replaceChildren(...d.m.map((v) => {
    const line = element("div");
    line.title = `${v.k}: ${valueText(v)}`;
    line.append(element("dt", "", kindName(v.k)), element("dd", "", valueText(v)));
    return line;
  }));
  c.foot.textContent = moment(d.t) + (d.more ? " · " + word("moreMeasures", { n: whole(d.more) }) : "");
  return c.root;
}
