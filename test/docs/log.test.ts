/** Checks that docs/log.md lists every rejection reason, and only reasons and events that exist. */
// @module-tag slow
import { readFileSync } from 'node:fs';
import { expect, it } from 'vitest';
import { logEventSections } from '../../runtime/observability/log/events/index.ts';
import { isProduct, readRepository } from '../support/repository.ts';

/** Matches the arguments of `refuse(…)`, which can be a conditional with two reasons. */
const refusal = /(?<![#\w])refuse\((.*)\)/g;

const reasonsInCode = (): readonly string[] => {
  const sources = readRepository().filter(({ path }) => /^(?:actors|runtime)\//.test(path));
  const calls = sources.flatMap(({ text }) => [...text.matchAll(refusal)].map(([, argument = '']) => argument));
  const reasons = calls.flatMap((argument) =>
    [...argument.matchAll(/'([a-z][a-z_]*)'/g)].map(([, reason = '']) => reason),
  );
  return [...new Set(reasons)].sort();
};

it('docs/log.md lists every reason for message_refused', () => {
  const page = readFileSync(new URL('../../docs/log.md', import.meta.url), 'utf8');
  const table = /\n\| Problem \| Reasons \|\n((?:\|.*\n)+)/.exec(page)?.[1] ?? '';
  const named = [...table.matchAll(/`([a-z_]+)`/g)].map(([, reason = '']) => reason);
  // `error` is a log field, not a reason.
  expect(named.filter((name) => name !== 'error').sort()).toEqual(reasonsInCode());
});

it('every event in docs/log.md is logged by the code', () => {
  const code = readRepository().filter(isProduct);
  const actions = Object.values(logEventSections).flatMap(Object.keys);
  expect(actions.filter((action) => !code.some(({ text }) => text.includes(`'${action}'`)))).toEqual([]);
});
