// Uploads files from the browser straight to the S3 port, by links that are signed for one request
// each. It hears of them by the event "files" on its panel and tells by the event "uploaded" that
// some have arrived.
"use strict";

document.addEventListener("DOMContentLoaded", () => {
  const PART_BYTES = 16 * 2 ** 20;
  const PARTS_MAX = 9000;
  const REQUESTS_AT_ONCE = 5;
  const PARTS_AT_ONCE = 3;
  const TRIES = 4;
  const SEND_TIMEOUT_MS = 30 * 60 * 1000;
  const ASK_TIMEOUT_MS = 30 * 1000;
  const LINK_SECONDS = 3600;
  // Marks a 503 of a read-only copy, which a retry does not change.
  const MAIN_REGION_HEADER = "x-rs3gw-main-site";

  const panel = document.getElementById("uploads");
  if (!panel) return;
  const words = panel.dataset;
  const list = panel.querySelector("ul");
  const pattern = panel.querySelector("template");
  const api = `/api/buckets/${words.bucket}`;
  const csrf = document.querySelector("[name=csrfmiddlewaretoken]").value;
  const waiting = [];
  let running = 0;
  let arrived = 0;
  // Only files that are being sent or need a decision are listed. The total counts all.
  let jobs = [];
  let drawing = 0;

  function drawTotal() {
    drawing = 0;
    const sum = (part) => jobs.reduce((total, job) => total + part(job), 0);
    const share = sum((job) => job.bar.value * (job.file.size + 1)) / sum((job) => job.file.size + 1);
    // Bytes that were sent may still be refused.
    const percent = Math.min(Math.floor(share * 100), jobs.every((job) => job.isDone) ? 100 : 99);
    const stuck = sum((job) => job.offered.length > 1);
    panel.querySelector("progress").value = share;
    panel.querySelector("h2").textContent =
      words.total.replace("{done}", sum((job) => job.isDone)).replace("{count}", jobs.length).replace("{percent}", percent) +
      (stuck ? words.need.replace("{count}", stuck) : "");
    for (const button of panel.querySelectorAll("[data-all]"))
      button.hidden = !jobs.some((job) => job.offered.includes(button.dataset.all));
  }

  async function ask(path, options = {}) {
    const answer = await fetch(api + path, {
      headers: { "Content-Type": "application/json", "X-CSRFToken": csrf },
      signal: AbortSignal.timeout(ASK_TIMEOUT_MS),
      ...options,
    });
    const said = await answer.json();
    const isFinal = answer.status < 500 || answer.headers.has(MAIN_REGION_HEADER);
    if (!answer.ok) throw Object.assign(new Error(said.message), { isFinal });
    return said;
  }

  // Only path and query: whatever name a proxy gives to the node, it is this page's origin.
  async function sign(wish) {
    const body = { ...wish, expires_seconds: LINK_SECONDS, is_for_this_address: true };
    const { url } = await ask("/presign/", { method: "POST", body: JSON.stringify(body) });
    const { pathname, search } = new URL(url);
    return pathname + search;
  }

  function problemOf(request) {
    const document = new DOMParser().parseFromString(request.responseText, "text/xml");
    const message = document.querySelector("Error > Message");
    return message ? message.textContent : words.noAnswer;
  }

  function send(job, { method, path, body, type, onSent }) {
    return new Promise((resolve, reject) => {
      if (job.isStopped) return reject(new Error(words.stopped));
      const request = new XMLHttpRequest();
      const fail = (message, isFinal) => {
        if (onSent && !isFinal) onSent(0);
        reject(Object.assign(new Error(message), { isFinal }));
      };
      request.open(method, path);
      request.timeout = SEND_TIMEOUT_MS;
      if (type) request.setRequestHeader("Content-Type", type);
      if (onSent) request.upload.onprogress = (event) => onSent(event.loaded);
      request.onload = () => {
        const isS3 = request.getResponseHeader("x-amz-request-id") !== null;
        const isGood = isS3 && request.status < 300 && !request.responseText.includes("<Error>");
        const isFinal = request.status < 500 || request.getResponseHeader(MAIN_REGION_HEADER) !== null;
        if (isGood) resolve(request);
        else fail(isS3 ? problemOf(request) : words.noAnswer, isFinal);
      };
      request.onerror = request.ontimeout = () => fail(words.lost, false);
      request.onabort = () => fail(words.stopped, true);
      request.onloadend = () => job.requests.delete(request);
      job.requests.add(request);
      request.send(body);
    });
  }

  async function persist(job, attempt) {
    for (let tries = 1; ; tries += 1) {
      try {
        return await attempt();
      } catch (error) {
        if (error.isFinal || job.isStopped || tries === TRIES) throw error;
        await new Promise((resolve) => setTimeout(resolve, 500 * 2 ** tries));
      }
    }
  }

  async function sendWhole(job) {
    const { file, key } = job;
    await persist(job, async () => {
      const path = await sign({ key, method: "PUT" });
      await send(job, { method: "PUT", path, body: file, type: file.type, onSent: job.show });
    });
  }

  async function sendInParts(job) {
    const { file, key } = job;
    const begun = await send(job, { method: "POST", path: await sign({ key, method: "POST" }), type: file.type });
    job.uploadId = begun.responseXML.querySelector("UploadId").textContent;
    const size = Math.max(PART_BYTES, Math.ceil(file.size / PARTS_MAX));
    const count = Math.ceil(file.size / size);
    const sent = new Array(count).fill(0);
    const tags = new Array(count);
    let next = 0;
    const work = async () => {
      while (next < count && !job.isStopped) {
        const index = next++;
        const onSent = (bytes) => {
          sent[index] = bytes;
          job.show(sent.reduce((sum, part) => sum + part, 0));
        };
        const part = await persist(job, async () => {
          const path = await sign({ key, method: "PUT", upload_id: job.uploadId, part_number: index + 1 });
          return send(job, { method: "PUT", path, body: file.slice(index * size, (index + 1) * size), onSent });
        });
        tags[index] = part.getResponseHeader("ETag");
      }
    };
    await Promise.all(Array.from({ length: PARTS_AT_ONCE }, work));
    job.say(words.finishing);
    const parts = tags.map((tag, index) => `<Part><PartNumber>${index + 1}</PartNumber><ETag>${tag}</ETag></Part>`);
    const body = `<CompleteMultipartUpload>${parts.join("")}</CompleteMultipartUpload>`;
    await persist(job, async () => {
      const path = await sign({ key, method: "POST", upload_id: job.uploadId });
      await send(job, { method: "POST", path, body, type: "application/xml" });
    });
    job.uploadId = "";
  }

  async function isTaken(key) {
    const query = new URLSearchParams({ prefix: key, limit: "1" });
    const { objects } = await ask(`/objects/?${query}`);
    return objects.length > 0 && objects[0].key === key;
  }

  async function giveUp(job) {
    for (const request of job.requests) request.abort();
    if (!job.uploadId) return;
    const path = await sign({ key: job.key, method: "DELETE", upload_id: job.uploadId });
    job.uploadId = "";
    await fetch(path, { method: "DELETE", signal: AbortSignal.timeout(ASK_TIMEOUT_MS) });
  }

  async function upload(job) {
    list.append(job.row);
    try {
      if (!job.mayReplace && !words.keepsVersions && (await isTaken(job.key)) && !job.isStopped) {
        job.say(words.there, "warn");
        job.offer("replace", "stop");
        return;
      }
      await (job.file.size > PART_BYTES ? sendInParts(job) : sendWhole(job));
      job.bar.value = 1;
      job.isDone = true;
      job.row.remove();
      job.offer();
      arrived += 1;
    } catch (error) {
      job.bar.value = 0;
      if (job.isStopped) return;
      job.say(`${words.failed}: ${error.message}`, "bad");
      job.offer("again", "stop");
      await giveUp(job).catch(() => {});
    }
  }

  async function work() {
    // A browser opens six connections to a host, and one must stay free for signing.
    const needs = (job) => (job.file.size > PART_BYTES ? PARTS_AT_ONCE : 1);
    while (waiting.length && running + needs(waiting[0]) <= REQUESTS_AT_ONCE) {
      const job = waiting.shift();
      if (job.isStopped) continue;
      running += needs(job);
      upload(job).finally(() => {
        running -= needs(job);
        if (!running && !waiting.length && arrived) {
          arrived = 0;
          document.dispatchEvent(new Event("uploaded"));
        }
        work();
      });
    }
  }

  function add(file, name) {
    const row = pattern.content.firstElementChild.cloneNode(true);
    const bar = row.querySelector("progress");
    const state = row.querySelector(".state");
    const buttons = row.querySelectorAll("[data-act]");
    const job = { file, row, bar, isDone: false, key: decodeURIComponent(words.prefix) + name, requests: new Set(), uploadId: "" };
    job.say = (text, tone = "") => {
      state.textContent = text;
      row.dataset.tone = tone;
      drawing ||= setTimeout(drawTotal, 300);
    };
    job.show = (bytes) => {
      bar.value = bytes / (file.size || 1);
      job.say(`${Math.floor(bar.value * 100)} %`);
    };
    job.offer = (...acts) => {
      job.offered = acts;
      drawing ||= setTimeout(drawTotal, 300);
      for (const button of buttons) button.hidden = !acts.includes(button.dataset.act);
    };
    const again = () => {
      job.say(words.waiting);
      job.offer("stop");
      row.remove();
      waiting.push(job);
      work();
    };
    job.acts = {
      again,
      replace: () => {
        job.mayReplace = true;
        again();
      },
      stop: () => {
        job.isStopped = true;
        row.remove();
        job.offer();
        giveUp(job).catch(() => {});
      },
    };
    for (const button of buttons) {
      button.setAttribute("aria-label", `${button.textContent}: ${name}`);
      button.addEventListener("click", job.acts[button.dataset.act]);
    }
    row.querySelector(".file").textContent = name;
    bar.setAttribute("aria-label", name);
    jobs.push(job);
    if (file.size > Number(words.sizeMax) * (file.size > PART_BYTES ? PARTS_MAX : 1)) {
      list.append(row);
      job.say(words.tooLarge, "bad");
      job.offer();
    } else again();
  }

  panel.addEventListener("files", (event) => {
    panel.hidden = false;
    if (!jobs.some((job) => job.offered.length)) jobs = [];
    for (const { file, name } of event.detail) add(file, name);
    drawTotal();
  });
  panel.addEventListener("click", ({ target }) => {
    const act = target.dataset.all;
    for (const job of jobs) if (job.offered.includes(act)) job.acts[act]();
  });
  addEventListener("beforeunload", (event) => {
    if (running) event.preventDefault();
  });
});
