/** Bundling and congestion control of forwarded requests, in virtual time. */
import { expect, test } from 'vitest';
import { encodeCbor } from '../../../../bus/codec.ts';
import { AskTimeoutError, LeaseLostError } from '../../../../bus/errors.ts';
import { createVirtualWorld } from '../../../../index.ts';
import {
  decodeBundle,
  type BundledRequestHandler as Serve,
  serveBundle,
} from '../../../../runtime/durable/keyed/bundles.ts';
import { Forwarder } from '../../../../runtime/durable/keyed/forwarder.ts';

const echo: Serve = (request, respond) => respond(request);

/** Connects a forwarder to an owner. The first letter of a token is its partition. */
const open = (
  serve: Serve,
  {
    isSilent = false,
    refusalOf = (): Uint8Array | undefined => undefined,
    ownerOf = (_token: string): string => 'one',
  } = {},
) => {
  const { clock } = createVirtualWorld();
  /** The number of requests in each message. */
  const messages: number[] = [];
  const forward = (token: string, data: Uint8Array) =>
    new Promise<Uint8Array>((resolve, reject) => {
      const respond = (reply?: Uint8Array) => (reply?.length ? resolve(reply) : reject(new LeaseLostError('order')));
      const bundled = decodeBundle(data);
      messages.push(bundled?.length ?? 1);
      clock.after(2_000, () => reject(new AskTimeoutError('order', 'keyed', 2_000)));
      if (isSilent) return;
      if (bundled === undefined) serve(data, respond);
      else if (refusalOf() === undefined) void serveBundle(bundled, ownerOf(token), clock, serve).then(respond);
      else respond(refusalOf());
    });
  const placement = { forward, partitionOf: (token: string) => token.charAt(0) };
  const forwarder = new Forwarder({ id: 'one/order', placement, clock });
  /** Sends each token as its own request, and returns the replies or error codes that have arrived after that time. */
  const sendAll = async (tokens: readonly string[], withinMs = 1) => {
    const results: string[] = [];
    for (const [index, token] of tokens.entries())
      void forwarder
        .forward(token, Buffer.from(token))
        .then(
          (reply) => Buffer.from(reply).toString().trim(),
          ({ code }) => code,
        )
        .then((result) => (results[index] = result));
    await clock.advance(withinMs);
    return results;
  };
  return { messages, sendAll };
};

test('the requests of one turn share a message for each partition', async () => {
  const { messages, sendAll } = open(echo);
  const tokens = ['a1', 'b1', 'a2', 'a3', 'b2', 'c1'];
  expect([await sendAll(tokens), messages]).toEqual([tokens, [3, 2, 1]]);
});

test('partitions with the same owner share a message, until a request for one of them fails', async () => {
  const refused = new Set<string>();
  const { messages, sendAll } = open(
    (request, respond) => respond(refused.has(Buffer.from(request).toString()) ? undefined : request),
    { ownerOf: (token) => (token.startsWith('c') ? 'two' : 'one') },
  );
  const tokens = ['a1', 'a2', 'b1', 'b2', 'c1', 'c2'];
  const messagesOfRound = async (expected = tokens) => {
    expect(await sendAll(tokens)).toEqual(expected);
    return messages.splice(0);
  };
  expect([await messagesOfRound(), await messagesOfRound()]).toEqual([
    [2, 2, 2],
    [4, 2],
  ]);
  refused.add('b1').add('b2');
  await messagesOfRound(['a1', 'a2', 'LEASE_LOST', 'LEASE_LOST', 'c1', 'c2']);
  refused.clear();
  expect(await messagesOfRound()).toEqual([2, 2, 2]);
});

test("a partition's refusal of a shared bundle makes the other partitions' requests retry", async () => {
  const owner = { refusal: undefined as Uint8Array | undefined };
  const { sendAll } = open(echo, { refusalOf: () => owner.refusal });
  const tokens = ['a1', 'a2', 'b1', 'b2'];
  await sendAll(tokens);
  owner.refusal = encodeCbor('lost');
  const refusal = Buffer.from(owner.refusal).toString();
  expect(await sendAll(tokens)).toEqual([refusal, refusal, 'LEASE_LOST', 'LEASE_LOST']);
});

test('the requests of a bundle that reaches a former owner are retried', async () => {
  const { messages, sendAll } = open(echo, { refusalOf: () => new Uint8Array() });
  expect([await sendAll(['a1', 'a2']), messages]).toEqual([['LEASE_LOST', 'LEASE_LOST'], [2]]);
});

test('a refusal of a whole bundle reaches each of its requests', async () => {
  const refusal = encodeCbor('the stream has lost data');
  const { sendAll } = open(echo, { refusalOf: () => refusal });
  expect(await sendAll(['a1', 'a2'])).toEqual(Array(2).fill(Buffer.from(refusal).toString()));
});

test('a request that fails or blocks does not fail its bundle, and does not delay the next one', async () => {
  const { sendAll } = open((request, respond) => {
    const token = Buffer.from(request).toString();
    if (token !== 'a-blocks') respond(token === 'a-fails' ? undefined : request);
  });
  expect(await sendAll(['a1', 'a-fails', 'a-blocks'], 1_001)).toEqual(['a1', 'LEASE_LOST', 'ASK_TIMEOUT']);
  expect(await sendAll(['a1', 'a2', 'a-blocks'])).toEqual(['a1', 'a2']);
});

test('replies that do not fit into one message are requested separately', async () => {
  const { messages, sendAll } = open((request, respond) =>
    respond(Buffer.from(Buffer.from(request).toString().padEnd(400_000))),
  );
  expect([await sendAll(['a1', 'a2', 'a3']), messages]).toEqual([
    ['a1', 'a2', 'a3'],
    [3, 1, 1],
  ]);
});

test('if the owner is silent, the waiting requests fail with the first timeout and are not sent', async () => {
  const { messages, sendAll } = open(echo, { isSilent: true });
  const results = await sendAll(
    Array.from({ length: 1_000 }, (_, i) => `a${i}`),
    2_001,
  );
  expect(results.filter((code) => code === 'UNIT_STATE')).toHaveLength(1_000 - 32);
  expect(messages).toEqual([32]);
});
