// Going back loads a page anew, with a new token. This gives the page that has sent the last form
// its token again, so that the server knows the same form when it is sent once more.
"use strict";

(() => {
  const KEY = "rs3gw-sent-form";
  const TOKEN = "[name=csrfmiddlewaretoken]";
  const here = location.pathname + location.search;
  // A login makes all earlier tokens invalid.
  if (!document.querySelector("a.who")) return sessionStorage.removeItem(KEY);

  const sent = JSON.parse(sessionStorage.getItem(KEY));
  if (sent?.page === here && performance.getEntriesByType("navigation")[0]?.type === "back_forward") {
    for (const field of document.querySelectorAll(TOKEN)) field.value = sent.token;
  }

  window.addEventListener("submit", (event) => {
    const token = event.target.querySelector(TOKEN)?.value;
    if (!token) return;
    if (event.defaultPrevented) sessionStorage.removeItem(KEY);
    else sessionStorage.setItem(KEY, JSON.stringify({ page: here, token }));
  });
})();
