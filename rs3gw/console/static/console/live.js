// Keeps a page current: asks for its parts every two seconds while it is looked at, slower while
// the node does not answer. Without this script the page is complete, only still.
// The event "refresh" asks at once.
"use strict";

document.addEventListener("DOMContentLoaded", () => {
  const INTERVAL_MS = 2000;
  const BACKOFF = 1.7;
  const INTERVAL_MAX_MS = 30000;
  const TIMEOUT_MS = 10000;
  const STALE_SECONDS = 10;

  const status = document.getElementById("live");
  if (!status) return;
  const words = status.querySelector(".live-text");
  const freezer = status.querySelector("button");
  const announce = document.getElementById("announce");
  let isFrozen = false;
  let failures = 0;
  let answeredAt = Date.now();
  let timer = 0;
  let tone = toneOfVerdict();
  status.hidden = false;

  function toneOfVerdict() {
    const verdict = document.querySelector(".verdict");
    return verdict ? verdict.className : "";
  }

  // A page that is not current must not look healthy: its colours go, and a note gives its age.
  function markStale(text) {
    document.body.classList.toggle("is-stale", Boolean(text));
    const note = document.getElementById("stale-note");
    if (!note) return;
    note.hidden = !text;
    note.textContent = text;
  }

  function showAge() {
    const note = document.getElementById("stale-note");
    const seconds = Math.round((Date.now() - answeredAt) / 1000);
    const isOld = failures > 0 || seconds >= STALE_SECONDS;
    if (!note || !isOld) return markStale("");
    const age = seconds < 120 ? `${seconds} s` : `${Math.floor(seconds / 60)} min`;
    markStale((isFrozen ? note.dataset.frozen : note.dataset.lost).replace("%s", age));
  }

  function say(state, text) {
    status.dataset.state = state;
    if (words.textContent !== text) words.textContent = text;
  }

  const partner = (node, wanted) =>
    node.nodeName === wanted.nodeName && (node.id || "") === (wanted.id || "");

  // Gives an element the attributes and children of another one, and touches only what differs: focus,
  // opened details and typed text survive.
  function update(element, wanted) {
    // With a new token, the second half of a double click would count as another form.
    if (element.name === "csrfmiddlewaretoken" && wanted.name === element.name) return;
    for (const { name } of [...element.attributes])
      if (!wanted.hasAttribute(name) && name !== "open") element.removeAttribute(name);
    for (const { name, value } of wanted.attributes)
      if (element.getAttribute(name) !== value) element.setAttribute(name, value);
    updateChildren(element, wanted);
  }

  function updateChildren(element, wanted) {
    let next = element.firstChild;
    for (const child of [...wanted.childNodes]) {
      const isElement = child.nodeType === Node.ELEMENT_NODE;
      let same = next;
      while (same && !same.isEqualNode(child)) same = isElement ? same.nextSibling : null;
      if (same) {
        while (next !== same) next = drop(next);
        next = same.nextSibling;
      } else if (next && partner(next, child)) {
        if (isElement) update(next, child);
        else next.nodeValue = child.nodeValue;
        next = next.nextSibling;
      } else {
        element.insertBefore(child, next);
      }
    }
    while (next) next = drop(next);
  }

  function drop(node) {
    const after = node.nextSibling;
    node.remove();
    return after;
  }

  const last = new Map();
  function put(name, html) {
    const host = document.querySelector(`[data-fragment="${name}"]`);
    if (!host || last.get(name) === html) return;
    const wanted = document.createElement("template");
    wanted.innerHTML = html;
    updateChildren(host, wanted.content);
    last.set(name, html);
  }

  const source = new URL(status.dataset.source, location.href);
  source.searchParams.set("live", "1");

  function announceVerdict() {
    const now = toneOfVerdict();
    if (now !== tone) announce.textContent = document.getElementById("verdict").textContent;
    tone = now;
  }

  async function ask() {
    const answer = await fetch(source, {
      credentials: "same-origin",
      headers: { Accept: "application/json" },
      redirect: "manual",
      signal: AbortSignal.timeout(TIMEOUT_MS),
    });
    // The session has ended: the login page leads back here.
    if (answer.type === "opaqueredirect") return location.assign(status.dataset.source);
    if (!answer.ok) throw new Error(String(answer.status));
    const { fragments } = await answer.json();
    if (isFrozen) return;
    for (const [name, html] of Object.entries(fragments)) put(name, html);
    announceVerdict();
  }

  async function tick() {
    clearTimeout(timer);
    if (!isFrozen && document.visibilityState === "visible") {
      try {
        await ask();
        failures = 0;
        if (!isFrozen) answeredAt = Date.now();
        if (!isFrozen) say("live", status.dataset.live);
      } catch {
        failures += 1;
        const seconds = Math.round((Date.now() - answeredAt) / 1000);
        if (!isFrozen) say("lost", status.dataset.lost.replace("%s", String(seconds)));
      }
    }
    showAge();
    clearTimeout(timer);
    timer = setTimeout(tick, Math.min(INTERVAL_MAX_MS, INTERVAL_MS * BACKOFF ** failures));
  }

  freezer.addEventListener("click", () => {
    isFrozen = !isFrozen;
    freezer.setAttribute("aria-pressed", String(isFrozen));
    freezer.textContent = isFrozen ? freezer.dataset.resume : freezer.dataset.freeze;
    say(isFrozen ? "frozen" : "live", isFrozen ? status.dataset.frozen : status.dataset.live);
    if (!isFrozen) tick();
  });
  document.addEventListener("visibilitychange", () => {
    if (document.visibilityState === "visible") tick();
  });
  document.addEventListener("refresh", tick);
  timer = setTimeout(tick, INTERVAL_MS);
  setInterval(showAge, 1000);
});
