// The search reads a leading dash as "without this word", and would find nothing for a flag such as --replace-key.
document.addEventListener('input', ({ target }) => {
  if (target instanceof HTMLInputElement && target.name === 'query' && /(^|\s)-/.test(target.value)) {
    target.value = target.value.replace(/(^|\s)-+/g, '$1');
  }
}, { capture: true });
