// The search reads a leading dash as "without this word", and would find nothing for a flag such as --replace-key.
// It knows no phrases, and the program's name before a command would match every page.
const misleading = /(?<=^|\s)-+|"|^weedd +(?=\S)/g;

document.addEventListener('input', ({ target }) => {
  if (target instanceof HTMLInputElement && target.name === 'query' && target.value.match(misleading)) {
    target.value = target.value.replace(misleading, '');
  }
}, { capture: true });
