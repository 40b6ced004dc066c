// The filter of a rule: lines that come and go. Without this script there is one empty line to fill
// at a time.
"use strict";

document.addEventListener("DOMContentLoaded", () => {
  const reveal = (root) => {
    for (const button of root.querySelectorAll("[data-add-line], [data-drop-line]")) button.hidden = false;
  };
  // The empty line at the end is for those without a button that adds one.
  const arrange = () => {
    reveal(document);
    for (const line of document.querySelectorAll(".lines .line:last-child:not(:first-child)")) {
      if (!line.querySelector("input").value) line.remove();
    }
  };
  arrange();
  // Only for lines from the server: a line that was just added is empty too.
  document.addEventListener("htmx:oobAfterSwap", (event) => {
    if (event.detail.target.id.endsWith("-lines")) arrange();
  });

  document.addEventListener("htmx:afterSwap", () => {
    const [field, suggested] = ["#id_name", "[data-rule-name]"].map((one) => document.querySelector(one));
    if (field && !field.value) field.placeholder = suggested?.textContent ?? "";
  });

  // The verbs belong to the property: "Key starts with", but "Tag is".
  document.addEventListener("input", (event) => {
    if (!event.target.matches(".line select:first-child")) return;
    const { yes, no } = event.target.selectedOptions[0].dataset;
    const [first, second] = event.target.nextElementSibling.options;
    [first.text, second.text] = [yes, no];
  });

  document.addEventListener("click", (event) => {
    const add = event.target.closest("[data-add-line]");
    const drop = event.target.closest("[data-drop-line]");
    if (add) {
      const lines = document.querySelector(`#${add.dataset.addLine}-lines .lines`);
      const line = document.getElementById(`${add.dataset.addLine}-line`).content.cloneNode(true);
      reveal(line);
      lines.append(line);
      lines.lastElementChild.querySelector("select").focus();
    }
    if (drop) {
      const form = drop.form;
      const lines = drop.closest(".lines");
      drop.closest(".line").remove();
      (lines.querySelector("[data-drop-line]") || form.querySelector("[data-add-line]")).focus();
      form.dispatchEvent(new Event("input", { bubbles: true }));
    }
  });
});
