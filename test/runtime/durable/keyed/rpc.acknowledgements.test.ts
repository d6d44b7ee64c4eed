/** What a sender accepts as the acknowledgement of a batch that it forwarded to another process. */
import { expect, test, vi } from 'vitest';
import { StaleFenceError } from '../../../../runtime/durable/activation/deduplication.ts';
import { type BatchRequest, forwardRequest, serveForwarded } from '../../../../runtime/durable/keyed/rpc.ts';

const origins = [{ from: 'outbox', number: 1 }];
const batch: BatchRequest = {
  do: 'handle',
  token: 'a',
  key: 'a',
  sender: 'sender',
  number: 1,
  events: [{ type: 'pay' }],
  isRepeated: true,
  origins,
  settled: origins,
  fences: { shard: 1 },
  fingerprint: 7,
};
const handled = { outcomes: [{ type: 'handled' } as const] };

const forwardTo = (owner: Parameters<typeof serveForwarded>[2], committed = async (_write: string) => {}) => {
  const forward = (_: string, data: Uint8Array) => new Promise((respond) => serveForwarded(data, respond, owner));
  return forwardRequest(
    { placement: { processId: 'sender', committed }, forwarder: { forward } } as never,
    'order',
    batch,
  );
};

test('the owner receives every field that deduplication, fencing and quarantine need', async () => {
  const owner = vi.fn(async (_: unknown) => handled);
  expect(await forwardTo(owner)).toEqual(handled);
  expect(owner.mock.calls[0]?.[0]).toEqual(batch);
});

test("the owner's early reply counts only if the server acknowledges the write", async () => {
  const owner: Parameters<typeof forwardTo>[0] = async (_, waiter) => waiter?.(handled).onSent('write-1');
  expect(await forwardTo(owner)).toEqual(handled);
  await expect(forwardTo(owner, (write) => Promise.reject(new Error(`${write} was fenced`)))).rejects.toThrow(
    'write-1 was fenced',
  );
});

test('a stale sender learns which token it must exceed', async () => {
  await expect(forwardTo(() => Promise.reject(new StaleFenceError({ shard: 5 })))).rejects.toMatchObject({
    code: 'SENDER_OVERTAKEN',
    fences: { shard: 5 },
  });
});
