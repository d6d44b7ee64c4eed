/** Different keys never reach the same actor, and the records of earlier releases stay readable. */

import { deepStrictEqual } from 'node:assert';
import { join } from 'node:path';
import fc from 'fast-check';
import { expect, test } from 'vitest';
import { readBackup, writeActorBackup } from '../../../runtime/durable/admin/backup.ts';
import { keyLengthMax } from '../../../runtime/durable/keyEscaping.ts';
import { decodeRecord, encodeRecord, idPartOf, resolveIdPart, tokenOf } from '../../../runtime/durable/record.ts';
import { decodeEntry, encodeEntry } from '../../../storage/commitLog/logEntry.ts';
import { temporaryDirectory } from '../../support/temporary.ts';

const anyKey = fc
  .array(
    fc.tuple(
      fc.constantFrom('a', '=', '==', '== ', '.*', '=41', '=3D', '=FF', '/', '.', ' ', 'я', '😀'),
      fc.constantFrom(1, 12, 19, 30, 110),
    ),
    { minLength: 1, maxLength: 3 },
  )
  .map((runs) => runs.map(([text, count]) => text.repeat(count)).join(''))
  .filter((key) => key.length <= keyLengthMax);

test("an id leads back to its key, and no key has another key's token, even if it imitates that token or id", () => {
  const owners = new Map<string, string>();
  const check = (key: string, imitations = 2): void => {
    if (key.length > keyLengthMax) return;
    const token = tokenOf('order', key);
    const part = idPartOf('order', key);
    deepStrictEqual(resolveIdPart('order', part), { token, key });
    deepStrictEqual(owners.get(token) ?? key, key);
    owners.set(token, key);
    if (imitations > 0) for (const imitation of [token, part]) check(imitation, imitations - 1);
  };
  fc.assert(
    fc.property(anyKey, (key) => check(key)),
    { numRuns: 300 },
  );
});

test.each(['=41'.repeat(30), ...['', '.b', '#', '*'].map((end) => `==${'a'.repeat(115)}${end}`)])(
  'the key %s keeps the token under which release 0.5 stored it',
  (key) => {
    expect(tokenOf('order', key)).toBe(key);
  },
);

test.each([Number.NaN, Infinity, '17980000000001000'])(
  'a record with the expiry %s opens and never expires',
  (untilMs) => {
    const done = { value: 'paid', context: { wei: 10n ** 24n } };
    const data = encodeRecord({ key: 'a', entries: {}, senders: {}, done: { ...done, untilMs: untilMs as number } });
    expect(decodeRecord(data).done).toEqual(done);
  },
);

test.each([Number.NaN, Infinity])('a log entry and a backup with the due time %s open', async (dueMs) => {
  const data = Uint8Array.of(1);
  const position = { index: 1, owner: '', savedIndex: 0, savedSeq: 0, changedIndex: 1, deletedIndex: 0 };
  expect(decodeEntry(encodeEntry({ ...position, changes: [['a', data, dueMs]] })).changes).toEqual([['a', data, null]]);
  const item = { kind: 'record', actor: 'order', name: 'a', data } as const;
  const items = async function* () {
    yield { ...item, dueMs };
  };
  const file = join(temporaryDirectory(), 'backup');
  await writeActorBackup(file, items(), 0);
  const read = [];
  for await (const found of readBackup(file)) read.push(found);
  expect(read).toEqual([item]);
});
