// On a narrow screen, manual.css shows each row of a table as a list, and needs the columns' names.
for (const table of document.querySelectorAll("main table")) {
  const names = [...table.querySelectorAll("thead th")].map((cell) => cell.textContent.trim());
  for (const cell of table.querySelectorAll("tbody td")) {
    cell.dataset.column = names[cell.cellIndex];
  }
}

// The rest of this file adjusts mdBook's search, which finds the sections that have all the words.
const searchSections = elasticlunr.Index.prototype.search;

/** What readers of other systems' manuals type, and this manual's word for it. */
const OUR_WORDS = new Map([
  ["node", "agent"],
  ["nodes", "agents"],
  ["slave", "agent"],
  ["slaves", "agents"],
]);

const FOR_CONTRIBUTORS =
  /^(ARCHITECTURE|src\/|compat-tests\/|docs\/(adr|internals|contributing|releasing|simulator))/;

function pageOf(section) {
  return window.search.doc_urls[section]?.split("#")[0];
}

/** mdBook indexes TASK_STAGING as one word. This adds the parts of such names. */
function indexPartsOfNames(index) {
  for (const [ref, section] of Object.entries(index.documentStore.docs)) {
    const names = section.body.match(/[A-Z]+(_[A-Z]+)+/g) ?? [];
    const parts = names.flatMap((name) => name.toLowerCase().split("_"));

    for (const part of index.pipeline.run(parts)) {
      if (!index.index.body.getTermFrequency(part, ref)) {
        index.index.body.addToken(part, { ref, tf: 1 });
      }
    }
  }
  index.hasPartsOfNames = true;
}

/**
 * mdBook ranks sections, and prefers short headings, so a section "Drains" anywhere would come
 * before the guide to draining. Pages whose title has all the words therefore come first, in the
 * order of the contents, where a job's guide precedes its runbook.
 */
function pagesWithTitle(index, words, options) {
  return searchSections
    .call(index, words, { ...options, fields: { title: { boost: 1 } } })
    .filter(({ ref }) => pageOf(ref) !== pageOf(ref - 1))
    .sort((one, other) => one.ref - other.ref);
}

elasticlunr.Index.prototype.search = function (words, options) {
  if (!this.hasPartsOfNames) {
    indexPartsOfNames(this);
  }

  const translated = words.replace(/\S+/g, (word) => OUR_WORDS.get(word.toLowerCase()) ?? word);
  const queries = [...new Set([words, translated])];
  const found = [
    ...queries.flatMap((query) => pagesWithTitle(this, query, options)),
    ...queries.flatMap((query) => searchSections.call(this, query, options)),
  ];

  // Most readers are operators, so the pages for contributors come last.
  const results = [...new Map(found.map((result) => [result.ref, result])).values()];
  const isForContributors = ({ ref }) => FOR_CONTRIBUTORS.test(pageOf(ref));
  return results.sort((one, other) => isForContributors(one) - isForContributors(other));
};
