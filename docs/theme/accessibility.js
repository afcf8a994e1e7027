// Adds the labels and the keyboard access that the theme omits.
addEventListener("load", () => {
  const all = (selector) => document.querySelectorAll(selector);
  document.querySelector(".md-search")?.setAttribute("aria-label", "Search");
  document.querySelector(".md-dialog")?.setAttribute("role", "status");
  // Copy buttons and nested menus would otherwise be landmarks with identical names.
  for (const nav of all(".md-code__nav, .md-nav .md-nav")) {
    nav.setAttribute("role", "none");
    for (const name of ["aria-expanded", "aria-label", "aria-labelledby"]) nav.removeAttribute(name);
  }
  for (const scrollable of all(".md-typeset__scrollwrap, pre > code")) scrollable.tabIndex = 0;
});
