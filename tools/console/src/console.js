// Keys, zoom, copying and the choice of groups. The pages also work without this script.
"use strict";

for (const button of document.querySelectorAll("button.copy")) {
  button.hidden = false;
  button.addEventListener("click", async () => {
    const code = button.previousElementSibling;
    try {
      await navigator.clipboard.writeText(code.textContent);
      button.textContent = "Copied";
    } catch {
      getSelection().selectAllChildren(code);
      button.textContent = "Press Ctrl-C";
    }
    setTimeout(() => (button.textContent = "Copy"), 2000);
  });
}

// A link with `data-key` follows that key.
document.addEventListener("keydown", (event) => {
  if (event.defaultPrevented || event.ctrlKey || event.metaKey || event.altKey) return;
  if (event.target.closest("input:not([type=checkbox]), .wide, pre")) return;
  const key = event.key === "=" ? "+" : event.key;
  [...document.querySelectorAll("a[data-key][href]")].find((link) => link.dataset.key === key)?.click();
});

// The check boxes of a plan's groups make its command.
const groups = document.querySelector("#groups");
if (groups) {
  const boxes = [...groups.querySelectorAll("input")];
  for (const box of boxes) {
    box.disabled = false;
    // An undecided group gets no answer until it is clicked.
    box.indeterminate = "undecided" in box.dataset;
  }
  groups.addEventListener("change", () => {
    const address = new URL(location);
    let command = groups.dataset.command;
    if (groups.dataset.asOf) address.searchParams.set("as-of", groups.dataset.asOf);
    for (const [flag, isChecked] of [["also", true], ["except", false]]) {
      const answered = boxes.filter(
        (box) => !box.indeterminate && box.checked === isChecked && box.dataset.implied !== String(isChecked),
      );
      const ids = answered.map((box) => box.value).join(",");
      address.searchParams.set(flag, ids);
      if (ids) command += ` -${flag} ${ids}`;
    }
    document.querySelector("#answer > .command code").textContent = command;
    // The stale plan keeps its space, so that no other checkbox moves under the pointer.
    document.querySelector("#plan").style.visibility = "hidden";
    document.querySelector("#steps").hidden = true;
    document.querySelector("#other-plan").hidden = false;
    document.querySelector("#other-plan a").href = address;
  });
}

const map = document.querySelector(".map");
if (map) {
  const [start, end, columns] = ["start", "end", "columns"].map((name) => Number(map.dataset[name]));
  const columnOf = (cell) => parseInt(cell.style.gridColumn, 10) - 1;

  // Shows the columns from `first` through `last`.
  const zoom = (first, last) => {
    const time = (column) => Math.round((start + ((end - start) * column) / columns) / 1000);
    const address = new URL(location);
    for (const name of ["stop", "offset"]) address.searchParams.delete(name);
    address.searchParams.set("start", time(first));
    address.searchParams.set("before", time(last + 1));
    location.assign(address);
  };

  const readout = map.querySelector(".readout");
  for (const type of ["mouseover", "focusin"]) {
    map.addEventListener(type, ({ target }) => {
      if (target.matches(".track [title]")) readout.textContent = target.title;
    });
  }

  // Tab stops once in each line, at its peak if it has one. The arrows go from cell to cell.
  const lines = [...map.querySelectorAll(".cells, .marks")].map((track) => [...track.children]);
  for (const line of lines) {
    const stop = line.find((cell) => cell.matches(".peak, .drop")) ?? line[0];
    for (const cell of line) cell.tabIndex = cell === stop ? 0 : -1;
  }
  map.addEventListener("keydown", (event) => {
    const cell = event.target;
    const row = lines.findIndex((line) => line.includes(cell));
    if (row < 0 || event.ctrlKey || event.metaKey || event.altKey) return;
    const distance = (other) => Math.abs(other.offsetLeft - cell.offsetLeft);
    const nearest = (line) => line?.reduce((a, b) => (distance(b) < distance(a) ? b : a), line[0]);
    const moves = {
      ArrowLeft: cell.previousElementSibling,
      ArrowRight: cell.nextElementSibling,
      ArrowUp: nearest(lines[row - 1]),
      ArrowDown: nearest(lines[row + 1]),
    };
    if (event.key in moves) {
      moves[event.key]?.focus();
    } else if ("+=".includes(event.key) && cell.matches(".cell")) {
      zoom(columnOf(cell) - Math.floor(columns / 20), columnOf(cell) + Math.floor(columns / 20));
    } else {
      return;
    }
    event.preventDefault();
  });

  // Dragging over the columns zooms to them.
  map.addEventListener("dragstart", (event) => event.preventDefault());
  map.addEventListener("pointerdown", (down) => {
    if (down.button !== 0 || !down.target.closest(".track, .labels")) return;
    const track = map.querySelector(".labels").getBoundingClientRect();
    const width = track.width / columns;
    const column = (x) => Math.min(columns - 1, Math.max(0, Math.floor((x - track.left) / width)));
    const marked = Object.assign(document.createElement("div"), { className: "zoom" });
    const drag = new AbortController();
    const listen = (type, listener) => addEventListener(type, listener, { signal: drag.signal });
    let selected;
    listen("pointermove", (move) => {
      if (!selected && Math.abs(move.clientX - down.clientX) < 6) return;
      selected = [column(down.clientX), column(move.clientX)].sort((a, b) => a - b);
      marked.style.left = `${track.left - map.getBoundingClientRect().left + selected[0] * width}px`;
      marked.style.width = `${(selected[1] - selected[0] + 1) * width}px`;
      map.append(marked);
      // So the end of the drag is no click on a cell.
      map.setPointerCapture(move.pointerId);
    });
    for (const type of ["pointerup", "pointercancel"]) {
      listen(type, () => {
        drag.abort();
        marked.remove();
        if (selected && type === "pointerup") zoom(...selected);
      });
    }
  });
}
