/** The manual stays as short as people read it. */
import { readdirSync } from 'node:fs';
import { join } from 'node:path';
import { expect, it } from 'vitest';
import { isMoved, pageText, writtenPages } from '../support/pages.ts';
import { root } from '../support/repository.ts';

const pagesMax = 28;
/** Without the pages that are made from the code. */
const wordsMax = 35_000;

it(`has at most ${pagesMax} pages`, () => {
  const pages = readdirSync(join(root, 'docs')).filter((name) => name.endsWith('.md') && !isMoved(`docs/${name}`));
  expect(pages.length).toBeLessThanOrEqual(pagesMax);
});

it(`has at most ${wordsMax} words that people write`, () => {
  const counts = writtenPages().map((page) => pageText(page).split(/\s+/).length);
  expect(counts.reduce((sum, count) => sum + count, 0)).toBeLessThanOrEqual(wordsMax);
});
