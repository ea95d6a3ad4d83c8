// Keeps pages up to date, and shows the records of a search as they arrive. All markup comes from the console's
// templates; everything else is set as text.
"use strict";

const refreshEvery = 2000; // freshFor in cache.go
const keptRows = 500; // as in search.go
const maxStreams = 4;

const byId = (id) => document.getElementById(id);
const liveParts = (root) => [...root.querySelectorAll("[data-live]")];
const namesOf = (parts) => parts.map((part) => part.dataset.live).join();

// label gives each cell the title of its column, for screens on which console.css shows a row as a paragraph.
function label(root) {
  for (const table of root.querySelectorAll("table")) {
    const titles = [...table.tHead.rows[0].cells].map((cell) => cell.textContent.trim());
    table.querySelectorAll("td").forEach((cell) => (cell.dataset.label = titles[cell.cellIndex]));
  }
}

// replace keeps the keyboard's focus and the scroll positions, and leaves a part alone while text in it is selected.
function replace(part, fresh) {
  const selection = getSelection();
  if (part.innerHTML === fresh.innerHTML || (!selection.isCollapsed && selection.containsNode(part, true))) {
    return;
  }
  const focused = part.contains(document.activeElement) && document.activeElement.href;
  const scrolled = [...part.querySelectorAll(".table")].map((table) => table.scrollLeft);
  part.replaceChildren(...fresh.childNodes);
  part.querySelectorAll(".table").forEach((table, i) => (table.scrollLeft = scrolled[i] ?? 0));
  [...part.querySelectorAll("a")].find((a) => a.href === focused)?.focus({ preventScroll: true });
}

let pressed = false; // a link must not be replaced between the press and the release of a button
addEventListener("pointerdown", () => (pressed = true));
for (const event of ["pointerup", "pointercancel", "contextmenu"]) {
  addEventListener(event, () => (pressed = false));
}

async function refresh() {
  const response = await fetch(location.href);
  const page = new DOMParser().parseFromString(await response.text(), "text/html");
  if (!page.querySelector("main")) {
    throw new Error("not logged in");
  }
  const [ours, theirs] = [document.body.dataset, page.body.dataset];
  if (ours.console !== theirs.console || (ours.cluster && ours.cluster !== theirs.cluster)) {
    throw new Error("another cluster"); // its figures must not appear under this page's name
  }
  ours.cluster = theirs.cluster;
  replace(byId("cluster"), page.getElementById("cluster"));
  label(page);
  const [parts, fresh] = [liveParts(document), liveParts(page)];
  if (namesOf(parts) !== namesOf(fresh)) { // the cluster has failed, or is back
    document.title = page.title;
    byId("main").replaceWith(page.querySelector("main"));
    search();
  } else if (!pressed) {
    parts.forEach((part, i) => replace(part, fresh[i]));
    replace(byId("outage"), page.getElementById("outage"));
  }
}

async function keepFresh() {
  while (liveParts(document).length > 0) {
    await new Promise((resolve) => setTimeout(resolve, refreshEvery));
    if (!document.hidden) {
      byId("stale").hidden = await refresh().then(() => true, () => false);
    }
  }
}

// show applies one message of a stream; see stream.go.
function show(rows, message) {
  const newestFirst = "newestFirst" in rows.dataset;
  if (message.clear) {
    rows.replaceChildren();
  }
  for (const row of message.rows ?? []) {
    rows.insertAdjacentHTML(newestFirst ? "afterbegin" : "beforeend", row);
  }
  while (rows.children.length > keptRows) {
    rows.lastElementChild.remove();
  }
  if (message.status && message.status !== byId("progress").textContent) {
    byId("progress").textContent = message.status;
  }
  if (message.note) {
    Object.assign(byId("note"), { textContent: message.note, hidden: false });
  }
  if (message.next) {
    Object.assign(byId("next"), { href: message.next, hidden: false });
  }
  if (message.problem) {
    byId("problem").innerHTML = message.problem;
    byId("download").hidden = true;
  }
}

async function* messagesOf(response) {
  const reader = response.body.pipeThrough(new TextDecoderStream()).getReader();
  for (let rest = "", chunk; !(chunk = await reader.read()).done; ) {
    const lines = (rest + chunk.value).split("\n");
    rest = lines.pop();
    yield* lines.map((line) => JSON.parse(line));
  }
}

// A browser opens at most six connections to the console for all its tabs. If streams had them all, no page would load.
async function search() {
  const rows = document.querySelector("[data-stream]");
  if (!rows) {
    return;
  }
  for (let i = 0; i < maxStreams; i++) {
    if (await navigator.locks.request("stream " + i, { ifAvailable: true }, (lock) => lock && read(rows))) {
      return;
    }
  }
  byId("progress").textContent =
    `This browser already runs ${maxStreams} searches or tails. Stop one, and load this page again.`;
  byId("stop").hidden = true;
}

// read shows a stream, and returns true when it has ended.
async function read(rows) {
  const stop = new AbortController();
  byId("stop").addEventListener("click", () => stop.abort());
  addEventListener("pagehide", () => stop.abort());
  let done = false;
  try {
    for await (const message of messagesOf(await fetch(rows.dataset.stream, { signal: stop.signal }))) {
      show(rows, message);
      done = message.done;
    }
  } catch {
    // The stream was stopped or broke off, which the next lines report.
  }
  if (!done) {
    byId("progress").textContent += " (stopped)";
    byId("stale").hidden = stop.signal.aborted;
  }
  byId("stop").hidden = true;
  return true;
}

// A second click must not apply a change twice.
byId("apply")?.form.addEventListener("submit", () => (byId("apply").disabled = true));

// A dry run answers a POST, which the browser can't go back to. This makes it return to the form instead.
if (location.pathname.startsWith("/change/")) {
  history.replaceState(null, "", location.href);
  // The focus never starts on the button that applies a change, so that a second Enter does nothing.
  (document.querySelector("[name=password], [name=confirm]") ?? document.querySelector(".plan, .fields :is(input:not([type]), textarea, select)"))
    ?.focus({ preventScroll: true });
}

label(document);
keepFresh();
search();
