import { expect, test } from 'vitest';
import { listKeysAfterScan } from '../../../protocol/supervisor/keyListing.ts';

test('a listing fails if the process has ignored its lane, as release 0.10 does', async () => {
  const page = { total: 1, keys: ['a'] };
  const list = (lane: string | undefined, reply: typeof page & { lane?: string }) =>
    listKeysAfterScan(
      async () => reply,
      { id: 'shop/hook', lane },
      () => {},
    );
  await expect(list('acme', page)).rejects.toThrow('a release without lanes');
  expect(await list('acme', { ...page, lane: 'acme' })).toMatchObject(page);
  expect(await list(undefined, page)).toEqual(page);
});
