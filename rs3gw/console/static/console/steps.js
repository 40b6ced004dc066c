// Runs a long search or count: submits the form in #scan, and takes each `data-part` of the answer
// into the page. The part "progress" brings the form for the next step, or none at the end.
"use strict";

(() => {
  const TIMEOUT_MS = 60000;
  let running;

  async function fetchParts(form, stopped) {
    const signal = AbortSignal.any([stopped, AbortSignal.timeout(TIMEOUT_MS)]);
    const [url, body] = [new URL(form.action), new URLSearchParams(new FormData(form))];
    const isPost = form.method === "post";
    if (!isPost) body.forEach((value, name) => url.searchParams.set(name, value));
    const answer = await fetch(url, isPost ? { method: "POST", body, signal } : { signal });
    const parts = partsOf(new DOMParser().parseFromString(await answer.text(), "text/html"));
    if (!answer.ok || !parts.has("progress")) throw new Error("The answer is not a step.");
    return parts;
  }

  function partsOf(page) {
    return new Map([...page.querySelectorAll("[data-part]")].map((part) => [part.dataset.part, part]));
  }

  function show(fresh) {
    for (const [name, part] of partsOf(document)) {
      if (!fresh.has(name)) continue;
      if (!("appends" in part.dataset)) part.replaceChildren();
      part.append(...fresh.get(name).childNodes);
    }
  }

  async function run(scan, form, stepsMax) {
    const [stop, note] = [scan.querySelector("[data-stop]"), scan.querySelector("[data-note]")];
    const { signal } = (running = new AbortController());
    const hadFocus = scan.contains(document.activeElement);
    note.textContent = "";
    stop.hidden = false;
    if (hadFocus) stop.focus();
    try {
      for (let steps = 0; form && steps < stepsMax; steps++) {
        show(await fetchParts(form, signal));
        form = scan.querySelector("form:not([data-waits])");
      }
    } catch {
      note.textContent = signal.aborted ? note.dataset.stopped : note.dataset.failed;
    }
    const hasFocus = document.activeElement === stop;
    stop.hidden = true;
    if (hasFocus) scan.querySelector("form button")?.focus({ preventScroll: true });
  }

  function start() {
    running?.abort();
    const scan = document.getElementById("scan");
    if (!scan?.querySelector("form")) return;
    scan.hidden = false;
    scan.querySelector("[data-stop]").addEventListener("click", () => running.abort());
    scan.addEventListener("submit", (event) => {
      event.preventDefault();
      event.stopPropagation();
      run(scan, event.target, Infinity);
    });
    run(scan, scan.querySelector("form:not([data-waits])"), Number(scan.dataset.stepsMax ?? Infinity));
  }

  document.addEventListener("listing-replaced", start);
  start();
})();
