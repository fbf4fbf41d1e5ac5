'use strict';
// The rules of make lint. Scripts of tests run in node, and pass functions to a page.
const js = require('@eslint/js');
const globals = require('globals');

module.exports = [
  js.configs.recommended,
  { rules: { eqeqeq: ['error', 'smart'], 'no-var': 'error', 'prefer-const': ['error', { destructuring: 'all' }], 'no-eval': 'error' } },
  { languageOptions: { globals: globals.browser } },
  { files: ['**/testdata/**', '.ci/**'], languageOptions: { globals: globals.node } },
];
