// The drawer with the sections on narrow windows, and filters that close when one looks elsewhere.
"use strict";

document.addEventListener("DOMContentLoaded", () => {
  const sections = document.getElementById("sections");
  const opener = document.querySelector(".nav-open");
  if (!sections || !opener) return;
  const show = (isOpen) => {
    document.body.classList.toggle("nav-on", isOpen);
    opener.setAttribute("aria-expanded", String(isOpen));
    (isOpen ? sections.querySelector("a") : opener).focus();
  };
  opener.addEventListener("click", () => show(!document.body.classList.contains("nav-on")));
  document.querySelector("[data-veil]").addEventListener("click", () => show(false));
  document.addEventListener("keydown", (event) => {
    if (event.key === "Escape" && document.body.classList.contains("nav-on")) show(false);
  });
});

const openFilters = () => document.querySelectorAll("#changelist-filter details[open]");

document.addEventListener("click", (event) => {
  for (const filter of openFilters()) if (!filter.contains(event.target)) filter.open = false;
});

document.addEventListener("keydown", (event) => {
  if (event.key !== "Escape") return;
  for (const filter of openFilters()) {
    filter.open = false;
    filter.querySelector("summary").focus();
  }
});

// Offer the browser's time zone, and choose it where no time has been entered yet.
for (const choice of document.querySelectorAll("select[data-zone]")) {
  const zone = Intl.DateTimeFormat().resolvedOptions().timeZone;
  if (![...choice.options].some((option) => option.value === zone)) choice.add(new Option(zone));
  if (choice.dataset.zone === "local") choice.value = zone;
}

// Browsers word their own complaints about a field in their own language.
document.addEventListener("invalid", ({ target: field }) => {
  const wrong = field.type === "email" ? "Write an address such as name@example.com." : "Check this value.";
  field.setCustomValidity(field.validity.valueMissing ? "This field is required." : field.title || wrong);
  document.addEventListener("input", () => field.setCustomValidity(""), { once: true, capture: true });
}, true);
