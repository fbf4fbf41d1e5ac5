// The CORS rules of a bucket.
/** @import { Json } from './documents.js' */
/** @import { Form } from './rules.js' */
/** @import { Setting } from './settings.js' */
import { formatJSON, parseJSON, readSetting, toXML } from './documents.js';
import { checkbox, el, field, option, textInput } from './dom.js';
import { visible } from './format.js';
import { fieldSet, numberIn, numberInput } from './inputs.js';
import { ruleRow } from './rules.js';

const methods = ['GET', 'HEAD', 'PUT', 'POST', 'DELETE'];

/** @type {Setting} */
export const cors = {
  title: 'CORS', about: 'Which pages of other sites may call the bucket. Rules replace the store’s default, and give no right.',
  async draw(page) {
    const stored = await readSetting(page.client, page.bucket, 'cors');
    return ruleRow(page, {
      title: 'CORS rules', noun: 'CORS rule', rules: stored.json.CORSRules ?? [], text: stored.text && formatJSON(stored.json), describe, form,
      wrap: CORSRules => ({ CORSRules }),
      save: text => stored.save(text && documentOf(text)),
    });
  },
};

/** @param {string} text */
function documentOf(text) {
  const { CORSRules, ...others } = parseJSON(text), [other] = Object.keys(others);
  if (other !== undefined) throw new Error(`The rules belong in CORSRules. There is no field “${other}”.`); // S3 would ignore it
  return toXML('CORSConfiguration', { CORSRules });
}

/** @param {Json} rule */
const describe = rule => [
  el('p', {}, el('b', {}, visible(rule.AllowedOrigins.join(', '))), `: ${rule.AllowedMethods.join(', ')}`),
  el('p', { class: 'small soft' }, [
    rule.AllowedHeaders && `may send ${visible(rule.AllowedHeaders.join(', '))}`, rule.ExposeHeaders && `may read ${visible(rule.ExposeHeaders.join(', '))}`,
  ].filter(Boolean).join('; ')),
];

/**
 * @param {Json} [rule]
 * @returns {Form}
 */
function form(rule = { AllowedMethods: ['GET', 'HEAD'], AllowedHeaders: ['*'], ExposeHeaders: ['ETag'] }) {
  const origins = textInput({ value: rule.AllowedOrigins?.join(', '), required: true, placeholder: 'https://app.example.org' });
  const boxes = methods.map(method => checkbox({ checked: rule.AllowedMethods.includes(method) }));
  const sent = textInput({ value: rule.AllowedHeaders?.join(', ') }), exposed = textInput({ value: rule.ExposeHeaders?.join(', ') });
  const maxAge = numberInput(rule.MaxAgeSeconds, { min: 0 });
  /** @param {HTMLInputElement} input */
  const words = input => input.value.match(/[^\s,]+/g) ?? undefined;
  return {
    fields: [
      field('Origins', origins, 'With commas between them. A star stands for any text.'),
      fieldSet('Methods', el('div', { class: 'choices' }, methods.map((method, i) => option(method, boxes[i])))),
      field('Headers that a page may send', sent), field('Headers that a page may read', exposed), field('Seconds that a browser remembers this', maxAge),
    ],
    read: () => [{
      ID: rule.ID, AllowedOrigins: words(origins), AllowedMethods: methods.filter((_, i) => boxes[i].checked),
      AllowedHeaders: words(sent), ExposeHeaders: words(exposed), MaxAgeSeconds: numberIn(maxAge),
    }],
  };
}
