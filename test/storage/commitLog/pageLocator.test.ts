import { expect, test } from 'vitest';
import { createSeededRandom } from '../../../runtime/world/random.ts';
import { PageLocator } from '../../../storage/commitLog/pageLocator.ts';

test('the locator agrees with a map while it grows and shrinks', () => {
  const random = createSeededRandom(1);
  const locator = new PageLocator();
  const pages = new Map<string, number>();
  const tokens = Array.from({ length: 1_000 }, (_, number) => `job-${number}`);
  for (const share of [0.9, 0.02, 0.5, 0]) {
    for (const token of tokens) {
      const page = pages.get(token);
      if (page !== undefined) locator.remove(token, page);
      pages.delete(token);
      if (random.fraction() >= share) continue;
      const newPage = Math.floor(100 * random.fraction());
      pages.set(token, newPage);
      locator.add(token, newPage);
    }
    expect(tokens.map((token) => locator.find(token))).toEqual(
      tokens.map((token) => (pages.has(token) ? [pages.get(token)] : [])),
    );
  }
});
