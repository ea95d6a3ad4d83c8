// Measures the report in each frame, then replaces the document with the problems found. See page_test.go.
function* problems(win) {
  const root = win.document.documentElement;
  const all = (selector, parent = root) => [...parent.querySelectorAll(selector)];
  const style = (e) => win.getComputedStyle(e);
  if (root.scrollWidth > root.clientWidth) yield "the page scrolls sideways";

  const labels = all(".chart span, .chart b").map((e) => [e, e.getBoundingClientRect()]).filter(([, box]) => box.width);
  if (labels.length < 20) yield `only ${labels.length} labels are visible`;
  for (const [i, [e, a]] of labels.entries()) {
    if (parseFloat(style(e).fontSize) < 12) yield `"${e.textContent}" is too small`;
    if (a.left < 0) yield `"${e.textContent}" is cut off`;
    for (const [other, b] of labels.slice(0, i)) {
      if (a.left < b.right && b.left < a.right && a.top < b.bottom && b.top < a.bottom) {
        yield `"${e.textContent}" overlaps "${other.textContent}"`;
      }
    }
  }

  const key = all(".key i").map((e) => style(e).backgroundColor);
  for (const band of all(".chart .bar, .chart .pause")) {
    if (!key.includes(style(band).backgroundColor)) yield `the key does not explain "${band.className}"`;
  }
  const rgb = (colour) => colour.match(/\d+/g).slice(0, 3);
  const similar = (a, b) => Math.hypot(...rgb(a).map((v, i) => v - rgb(b)[i])) < 80;
  for (const line of all("polyline")) {
    const colour = style(line).stroke;
    const names = all(".name", line.closest(".chart")).filter((e) => style(e).color === colour);
    if (names.length !== 1) yield `the line in ${colour} has ${names.length} labels`;
    for (const e of all(".bar, body")) {
      if (similar(colour, style(e).backgroundColor)) yield `the line in ${colour} looks like "${e.className || "body"}"`;
    }
  }
}

onload = () => {
  const pages = Array.from(frames);
  const found = pages.flatMap((win) => [...problems(win)].map((text) => `${win.innerWidth} px: ${text}`));
  const scheme = pages[0].matchMedia("(prefers-color-scheme: dark)").matches ? "dark" : "light";
  document.documentElement.textContent = `${pages.length} ${scheme} pages, ${found.length} problems\n${found.join("\n")}`;
};
