// Keeps what was typed into a form when the session ends, and puts it back after the login. The
// draft stays in this tab, is for the same person only, and holds no secrets.
"use strict";

window.addEventListener("load", () => {
  const KEY = "rs3gw-draft";
  const person = document.querySelector("a.who")?.textContent;
  const here = location.pathname + location.search;
  const forms = () => [...document.querySelectorAll("#content form[method=post]")];
  const isKept = (field) =>
    field.name && !/secret|token|password|pairing_key|^(url|code)$/.test(field.name) &&
    !["password", "file", "submit", "button"].includes(field.type);
  const fields = (form) => [...form.elements].filter(isKept);
  const isBox = (field) => ["checkbox", "radio"].includes(field.type);
  const draft = JSON.parse(sessionStorage.getItem(KEY));

  function say(text) {
    const note = document.getElementById("draft-note") || document.createElement("p");
    Object.assign(note, { id: "draft-note", className: "notice", role: "status", textContent: text });
    document.getElementById("content").prepend(note);
    return note;
  }

  function restore(form) {
    const addLine = form.querySelector("[data-add-line]");
    for (const drop of form.querySelectorAll("[data-drop-line]")) drop.click();
    for (const [name] of draft.values) if (name === "filter-text") addLine?.click();
    for (const field of fields(form)) {
      const index = draft.values.findIndex(([name, value]) => name === field.name && (!isBox(field) || value === field.value));
      if (index < 0) continue;
      const [[, value, checked]] = draft.values.splice(index, 1);
      const isChanged = isBox(field) ? field.checked !== checked : field.value !== value;
      if (isChanged) field.closest("details")?.setAttribute("open", "");
      Object.assign(field, isBox(field) ? { checked } : { value });
      field.dispatchEvent(new Event("input", { bubbles: true }));
    }
    say("Your session had ended, so nothing was saved. Here is what you typed, without secrets.").scrollIntoView(false);
  }

  if (!person) {
    if (!draft) return;
    sessionStorage.setItem(KEY, JSON.stringify({ ...draft, isInterrupted: true }));
    const note = say("Your session has ended. What you typed is kept until you have logged in. ");
    const next = document.querySelector("input[name=next]");
    if (next) next.value = draft.page;
    if (!forms().length) note.append(Object.assign(document.createElement("a"), { href: draft.page, textContent: "Back to the form" }));
    return;
  }

  let edited = null;
  document.addEventListener("input", (event) => (edited = event.target.form || edited));
  document.addEventListener("submit", (event) => (edited = event.target));
  window.addEventListener("pagehide", () => {
    const form = forms().indexOf(edited);
    if (form < 0 || ["changelist-form", "secret-form"].includes(edited.id)) return;
    const values = fields(edited).map((field) => [field.name, field.value, field.checked]);
    sessionStorage.setItem(KEY, JSON.stringify({ person, page: here, form, values }));
  });
  // A preview must not show the login page.
  document.addEventListener("htmx:beforeSwap", ({ detail }) => {
    if (!detail.xhr.responseURL.includes("/admin/login/")) return;
    detail.shouldSwap = false;
    say("Your session has ended. What you typed is kept. ").append(
      Object.assign(document.createElement("a"), { href: here, textContent: "Log in again" }));
  });

  sessionStorage.removeItem(KEY);
  if (draft?.isInterrupted && draft.person === person && draft.page === here && forms()[draft.form]) restore(forms()[draft.form]);
});
