import { expect, test } from 'vitest';
import { createVirtualClock } from '../../../runtime/clock/virtualClock.ts';
import { GroupCommit } from '../../../storage/embedded/groupCommit.ts';
import { StoreError } from '../../../storage/errors.ts';
import { createMemoryStore } from '../../../storage/memory/store.ts';

test.each(['STORE_FULL', 'STORE_UNREADABLE', 'STORE_INVALID'] as const)(
  'a history segment that fails with %s does not fail the record of another actor',
  async (code) => {
    const clock = createVirtualClock({ startMs: 0 });
    const groupCommit = new GroupCommit(createMemoryStore(), clock);
    const storedTokens: string[] = [];
    const results = Promise.allSettled([
      groupCommit.addSegment('past.order.a.1', Uint8Array.of(1)),
      groupCommit.addChange({ token: 'b', data: Uint8Array.of(2), dueMs: undefined }, (changes, segments) => {
        if (Object.keys(segments).length > 0) throw new StoreError(code, 'app.db', 'the segment cannot be stored');
        storedTokens.push(...changes.map(({ token }) => token));
      }),
    ]);
    await clock.advance(1);
    expect(await results).toMatchObject([{ reason: { code } }, { status: 'fulfilled' }]);
    expect(storedTokens).toEqual(['b']);
  },
);
