/**
 * The search reads a leading dash as "without this word", so a flag such as --heal-after would find nothing.
 * @param {Event} event
 * @returns {void}
 */
function dropLeadingDashes({ target }) {
  if (target instanceof HTMLInputElement && /(^|\s)-/.test(target.value)) {
    target.value = target.value.replace(/(^|\s)-+/g, '$1')
  }
}

document.querySelector('.md-search__input')?.addEventListener('input', dropLeadingDashes)
