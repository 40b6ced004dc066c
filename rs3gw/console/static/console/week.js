// The week below a bandwidth schedule. It shows the hours that the text limits; two clicks or one
// drag add a line to the text. Only the node reads the text.
"use strict";

document.addEventListener("DOMContentLoaded", () => {
  const DAYS = ["Mon", "Tue", "Wed", "Thu", "Fri", "Sat", "Sun"];
  const HOURS = [...Array(24).keys()];
  const root = document.querySelector(".schedule");
  if (!root) return;
  const [text, problem, zone, rate, week] = root.querySelectorAll("textarea, .problem, select, input, .week");
  const time = (hour) => `${String(hour).padStart(2, "0")}:00`;
  const add = (tag, properties) => week.appendChild(Object.assign(document.createElement(tag), properties));

  rate.parentElement.hidden = false;
  for (const textContent of ["", ...HOURS]) add("span", { textContent });
  const cells = DAYS.flatMap((textContent, day) => {
    add("span", { textContent });
    return HOURS.map((hour) => add("button", { type: "button", tabIndex: -1, day, hour }));
  });
  cells[0].tabIndex = 0;

  function paint({ hours, error }) {
    problem.textContent = error;
    cells.forEach((cell, index) => {
      cell.title = cell.ariaLabel = `${DAYS[cell.day]} ${time(cell.hour)} ${hours[index] || ""}`.trim();
      cell.ariaPressed = Boolean(hours[index]);
    });
  }

  let timer = 0;
  function refresh() {
    clearTimeout(timer);
    const asked = (timer = setTimeout(async () => {
      const query = new URLSearchParams({ schedule: text.value, schedule_zone: zone.value });
      const answer = await fetch(`${root.dataset.source}?${query}`).then((got) => got.json()).catch(() => null);
      if (answer && asked === timer) paint(answer);
    }, 300));
  }

  let first = null;
  function mark(last) {
    const isBetween = (cell, axis) => (cell[axis] - first[axis]) * (cell[axis] - last[axis]) <= 0;
    return cells.filter((cell) =>
      cell.classList.toggle("chosen", Boolean(first) && isBetween(cell, "day") && isBetween(cell, "hour")));
  }

  function choose(cell) {
    if (first) {
      const chosen = mark(cell);
      const [from, to] = [chosen[0], chosen.at(-1)];
      const days = [...new Set([DAYS[from.day], DAYS[to.day]])].join("-");
      text.value = `${days} ${time(from.hour)}-${time(to.hour + 1)}, ${rate.value}\n${text.value}`.trim();
      text.dispatchEvent(new Event("input", { bubbles: true }));
    }
    first = first ? null : cell;
    mark(cell);
  }

  let pressed = null;
  document.addEventListener("mouseup", () => (pressed = null));
  cells.forEach((cell, index) => {
    cell.onclick = () => choose(cell);
    cell.onmousedown = () => (pressed = cell);
    cell.onmouseup = () => pressed && pressed !== cell && choose(cell);
    cell.onmouseenter = () => {
      first = pressed || first;
      mark(cell);
    };
    cell.onfocus = () => cells.forEach((other) => (other.tabIndex = other === cell ? 0 : -1));
    cell.onkeydown = (event) => {
      const [right, down] = cells[0].offsetTop === cells[1].offsetTop ? [1, 24] : [24, 1];
      const next = cells[index + { ArrowRight: right, ArrowLeft: -right, ArrowDown: down, ArrowUp: -down, Escape: 0 }[event.key]];
      if (!next) return;
      event.preventDefault();
      if (next === cell) first = null;
      next.focus();
      mark(next);
    };
  });
  root.addEventListener("input", refresh);
  paint({ hours: [], error: "" });
  if (text.value) refresh();
});
