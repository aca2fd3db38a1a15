// Returns to the scroll position of a view after Back or a reload. The browser would do that too
// early, before the view has its data.

// Where the page is to be once it is long enough.
let wanted = 0;

/** Takes the position from the entry of the history that has just become the current one. */
export function recallScroll() {
  wanted = history.state?.scrollY ?? 0;
}

/** Must be called whenever the view has grown. */
export function restoreScroll() {
  if (!wanted) return;
  scrollTo(0, wanted);
  if (scrollY >= wanted - 1) wanted = 0;
}

function save() {
  if (!wanted && history.state?.scrollY !== scrollY) history.replaceState({ scrollY }, "");
}

history.scrollRestoration = "manual";
addEventListener("scrollend", save);
addEventListener("click", save, true);
for (const event of ["wheel", "pointerdown", "keydown"]) {
  addEventListener(event, () => { wanted = 0; }, { capture: true, passive: true });
}
