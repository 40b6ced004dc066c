// Does what buttons with data-stay do without leaving the page, and shows what is said of it for a
// while. Without this script such a button sends its form, and the next page says the same.
"use strict";

document.addEventListener("DOMContentLoaded", () => {
  const SHOWN_MS = 10000;
  const TIMEOUT_MS = 30000;
  const TOKEN = "[name=csrfmiddlewaretoken]";
  const toasts = document.getElementById("toasts");
  if (!toasts) return;

  function show(line) {
    toasts.append(line);
    if (line.classList.contains("error")) return;
    // What is read or about to be pressed stays.
    const leave = () => {
      if (line.matches(":hover, :focus-within")) setTimeout(leave, SHOWN_MS / 4);
      else line.remove();
    };
    setTimeout(leave, SHOWN_MS);
  }

  function showFailure() {
    const line = document.createElement("li");
    line.className = "error";
    line.textContent = toasts.dataset.failed;
    show(line);
  }

  async function send(url, body) {
    const answer = await fetch(url, {
      method: "POST",
      body,
      credentials: "same-origin",
      signal: AbortSignal.timeout(TIMEOUT_MS),
    });
    if (!answer.ok) throw new Error(String(answer.status));
    if (new URL(answer.url).pathname !== location.pathname) {
      // After a login, come back to this page and not to the address of the button.
      location.assign(answer.url.includes("/admin/login/") ? location.pathname + location.search : answer.url);
      return;
    }
    const page = new DOMParser().parseFromString(await answer.text(), "text/html");
    for (const line of page.querySelectorAll("ul.messagelist:not(.toasts) li")) {
      show(document.importNode(line, true));
    }
    // With the token that it has sent, this page could only repeat what it has done.
    const token = page.querySelector(TOKEN)?.value;
    if (token) for (const field of document.querySelectorAll(TOKEN)) field.value = token;
    document.dispatchEvent(new CustomEvent("refresh"));
  }

  // The answer to the first half of a double click may be here before the second.
  document.addEventListener("click", (event) => {
    if (event.detail > 1 && event.target.closest("[data-stay]")) event.preventDefault();
  });

  document.addEventListener("submit", async (event) => {
    const button = event.submitter;
    if (!button || !("stay" in button.dataset)) return;
    event.preventDefault();
    // A button that is disabled would not be among them.
    const fields = new FormData(event.target, button);
    button.disabled = true;
    for (const line of toasts.querySelectorAll("li")) if (line.contains(button)) line.remove();
    try {
      await send(button.formAction, fields);
    } catch {
      showFailure();
    }
    button.disabled = false;
  });
});
