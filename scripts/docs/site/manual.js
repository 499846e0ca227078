// On a narrow screen, manual.css shows each row of a table as a list, and needs the columns' names.
for (const table of document.querySelectorAll("main table")) {
  const names = [...table.querySelectorAll("thead th")].map((cell) => cell.textContent.trim());
  for (const cell of table.querySelectorAll("tbody td")) {
    cell.dataset.column = names[cell.cellIndex];
  }
}

// mdBook ranks sections, and prefers short headings, so a section "Drains" anywhere would come
// before the guide to draining. Pages whose title has all the words therefore come first, in the
// order of the contents, where a job's guide precedes its runbook.
const searchSections = elasticlunr.Index.prototype.search;

function pageOf(section) {
  return window.search.doc_urls[section]?.split("#")[0];
}

elasticlunr.Index.prototype.search = function (words, options) {
  const inHeadings = { ...options, fields: { title: { boost: 1 } } };
  const pages = searchSections
    .call(this, words, inHeadings)
    .filter(({ ref }) => pageOf(ref) !== pageOf(ref - 1))
    .sort((one, other) => one.ref - other.ref);

  const sections = searchSections.call(this, words, options);
  return [...pages, ...sections.filter(({ ref }) => !pages.some((page) => page.ref === ref))];
};
