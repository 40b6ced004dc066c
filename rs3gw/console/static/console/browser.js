// The list of a folder: choosing rows, picking and dropping files, and showing what arrived.
"use strict";

document.addEventListener("DOMContentLoaded", () => {
  const TIMEOUT_MS = 10000;
  const panel = document.getElementById("uploads");

  function setUpChoosing() {
    const all = document.getElementById("choose-all");
    const buttons = document.querySelectorAll("#with-chosen button");
    if (!all) return;
    const rows = [...document.querySelectorAll("#listing tbody input[type=checkbox]")];
    const follow = () => {
      const chosen = rows.filter((row) => row.checked).length;
      all.checked = chosen > 0 && chosen === rows.length;
      all.indeterminate = chosen > 0 && chosen < rows.length;
      for (const button of buttons) {
        const needed = button.dataset.needs ?? "current";
        button.disabled = !rows.some((row) => row.checked && (row.dataset.has ?? "current").includes(needed));
      }
    };
    all.parentElement.hidden = false;
    all.addEventListener("change", () => {
      for (const row of rows) row.checked = all.checked;
      follow();
    });
    for (const row of rows) row.addEventListener("change", follow);
    follow();
  }
  setUpChoosing();

  document.addEventListener("uploaded", async () => {
    const answer = await fetch(location.href, { signal: AbortSignal.timeout(TIMEOUT_MS) });
    if (!answer.ok) return;
    const fresh = new DOMParser().parseFromString(await answer.text(), "text/html");
    for (const id of ["listing", "bucket-head", "scan"]) {
      document.getElementById(id)?.replaceWith(fresh.getElementById(id));
    }
    document.dispatchEvent(new Event("listing-replaced"));
    setUpChoosing();
  });

  if (!panel) return;
  const give = (files) => {
    if (files.length) panel.dispatchEvent(new CustomEvent("files", { detail: files }));
  };
  for (const input of document.querySelectorAll(".picker input")) {
    input.parentElement.hidden = false;
    input.addEventListener("change", () => {
      give([...input.files].map((file) => ({ file, name: file.webkitRelativePath || file.name })));
      input.value = "";
    });
  }

  // A folder gives its entries a hundred at a time.
  async function* filesOf(entry, path = "") {
    if (entry.isFile) {
      const file = await new Promise((resolve, reject) => entry.file(resolve, reject));
      yield { file, name: path + entry.name };
      return;
    }
    const reader = entry.createReader();
    for (;;) {
      const some = await new Promise((resolve, reject) => reader.readEntries(resolve, reject));
      if (!some.length) return;
      for (const inner of some) yield* filesOf(inner, `${path}${entry.name}/`);
    }
  }

  const page = document.getElementById("content");
  const isFiles = (event) => event.dataTransfer && event.dataTransfer.types.includes("Files");
  page.addEventListener("dragover", (event) => {
    if (!isFiles(event)) return;
    event.preventDefault();
    page.classList.add("dropping");
  });
  page.addEventListener("dragleave", (event) => {
    if (!page.contains(event.relatedTarget)) page.classList.remove("dropping");
  });
  page.addEventListener("drop", async (event) => {
    if (!isFiles(event)) return;
    event.preventDefault();
    page.classList.remove("dropping");
    const plain = [...event.dataTransfer.files].map((file) => ({ file, name: file.name }));
    const entries = [...event.dataTransfer.items].map((item) => item.webkitGetAsEntry()).filter(Boolean);
    if (!entries.some((entry) => entry.isDirectory)) return give(plain);
    const found = [];
    for (const entry of entries) {
      for await (const one of filesOf(entry)) found.push(one);
    }
    give(found);
  });
});
