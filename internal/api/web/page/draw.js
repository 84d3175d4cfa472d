// Elements, numbers and times as text.

const drawing = new Set(["svg", "g", "path", "rect", "text", "title"]);

// el returns a new element. Children are elements, text, or nothing (false, null, undefined, ""). Text never becomes markup.
export function el(name, attributes, ...children) {
  const e = drawing.has(name) ? document.createElementNS("http://www.w3.org/2000/svg", name) : document.createElement(name);
  for (const [key, value] of Object.entries(attributes)) if (value !== undefined && value !== false) e.setAttribute(key, value);
  e.append(...children.flat().filter((c) => c || c === 0));
  return e;
}

// fill makes the children of parent equal to wanted. It keeps the elements that are there, so that the focus, a selection and
// the place of the pointer survive. Elements with the same data-key are the same, wherever they are.
export function fill(parent, wanted) {
  const known = new Map([...parent.children].filter((c) => c.dataset?.key).map((c) => [c.dataset.key, c]));
  let next = parent.firstChild;
  for (const child of wanted) {
    const key = child.dataset?.key, same = key ? known.get(key) : next && !next.dataset?.key && next.nodeName === child.nodeName && next;
    if (!same) parent.insertBefore(child, next);
    else {
      if (same === next) next = next.nextSibling;
      else parent.insertBefore(same, next);
      update(same, child);
    }
  }
  while (next) {
    const gone = next;
    next = next.nextSibling;
    gone.remove();
  }
}

function update(old, now) {
  if (old.nodeType === Node.TEXT_NODE) {
    if (old.data !== now.data) old.data = now.data;
    return;
  }
  for (const { name } of [...old.attributes]) if (!now.hasAttribute(name)) old.removeAttribute(name);
  for (const { name, value } of now.attributes) if (old.getAttribute(name) !== value) old.setAttribute(name, value);
  fill(old, [...now.childNodes]);
}

// say changes the text of an element. Assistive software reads a status out whenever its text is set.
export function say(element, text) {
  if (element.textContent !== text) element.textContent = text;
}

// span returns a time in its largest unit.
export function span(milliseconds) {
  const s = Math.max(0, Math.round(milliseconds / 1000));
  if (s < 60) return `${s} s`;
  if (s < 3600) return `${Math.floor(s / 60)} min`;
  return s < 48 * 3600 ? `${Math.floor(s / 3600)} h` : `${Math.floor(s / 86400)} days`;
}

// timeLeft returns the time until a deadline. Unlike span, it does not turn five minutes into four within a moment.
export function timeLeft(milliseconds) {
  if (milliseconds < 55000) return span(milliseconds);
  const minutes = Math.round(milliseconds / 60000);
  return [[Math.floor(minutes / 60), "h"], [minutes % 60, "min"]].filter(([n]) => n).flat().join(" ");
}

// clock returns a local time with its zone, and with its date unless that is today.
export function clock(text) {
  const time = new Date(text), today = time.toDateString() === new Date().toDateString();
  const parts = { hour: "2-digit", minute: "2-digit", hourCycle: "h23", timeZoneName: "short", ...(today ? { second: "2-digit" } : { day: "numeric", month: "short" }) };
  return el("time", { datetime: text, title: text }, time.toLocaleString([], parts));
}

// amount returns a number with at most three digits.
export function amount(n, unit = "") {
  const prefixes = ["", "k", "M", "G", "T"];
  let i = 0;
  for (; n >= 999.5 && i < prefixes.length - 1; i++) n /= 1000;
  return `${i > 0 && n < 99.95 ? n.toFixed(1) : Math.round(n)}${unit || i ? " " : ""}${prefixes[i]}${unit}`;
}

// trend draws points of [time, value]. The right edge is now, and the left one is span milliseconds earlier.
export function trend(points, span) {
  if (points.length < 2) return null;
  const values = points.map(([, value]) => value), top = Math.max(1, ...values), now = points.at(-1)[0];
  const place = ([time, value]) => `${(100 - 100 * (now - time) / span).toFixed(1)} ${(19 - 18 * value / top).toFixed(1)}`;
  return el("svg", { viewBox: "0 0 100 20", preserveAspectRatio: "none", role: "img", "aria-label": `now ${values.at(-1)}, at most ${Math.max(...values)}` },
    el("path", { d: "M" + points.map(place).join("L") }));
}
