// Marks the tab of the visible panel. The style sheet picks that panel by the URL's fragment.
"use strict";

(() => {
  function markCurrentTab() {
    const target = document.getElementById(location.hash.slice(1));
    const panel = target?.closest(".panels > *") ?? document.querySelector(".panels > *");
    for (const tab of document.querySelectorAll("#bucket-tabs a")) {
      if (tab.hash === `#${panel.id}`) tab.setAttribute("aria-current", "page");
      else tab.removeAttribute("aria-current");
    }
  }

  addEventListener("hashchange", markCurrentTab);
  markCurrentTab();
})();
