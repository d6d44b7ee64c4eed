/** A scan misses no message, even if some are lost in transit or removed in the meantime. */
import { expect, test } from 'vitest';
import { createVirtualWorld } from '../../../index.ts';
import { type ReadStreamOptions, readStream } from '../../../storage/jetstream/streamReader.ts';

type Delivered = readonly [data: string, place: number] | 'idle';

/** A consumer that was placed on an unreachable server. */
const unreachable: readonly Delivered[] = [];

/** @param deliveries what the server sends to each successive consumer, after announcing `wanted` messages */
const read = async (wanted: number, ...deliveries: readonly (readonly Delivered[])[]) => {
  const { world, clock } = createVirtualWorld();
  let send: (error: undefined, message: object) => void = () => undefined;
  let [inbox, place, left] = ['', 0, [...deliveries]];
  const message = (delivered: Delivered) => {
    if (delivered === 'idle') return { subject: inbox, headers: new Map([['Nats-Last-Consumer', String(place)]]) };
    place = delivered[1];
    return { subject: 'a', data: delivered[0], reply: `$JS.ACK.s.c.1.9.${place}.1000000.0` };
  };
  const add = async () => {
    const [next = [], ...rest] = left;
    left = rest;
    place = 0;
    if (next === unreachable) return new Promise(() => {});
    world.clock.after(1, () => {
      for (const delivered of next) send(undefined, message(delivered));
    });
    return { name: 'reader', delivered: { consumer_seq: 1 }, num_pending: wanted - 1 };
  };
  const subscribe = (subject: string, options: { callback: typeof send }) => {
    inbox = subject;
    send = options.callback;
    return { unsubscribe: () => undefined };
  };
  const visited: unknown[] = [];
  const stores = {
    connection: { subscribe, info: { cluster: 'c' } },
    manager: { consumers: { add, delete: async () => true } },
  };
  const visit = ({ data }: { readonly data: unknown }) => void visited.push(data);
  const reading = { ...stores, clock: world.clock, stream: 's', from: 1, visit } as unknown as ReadStreamOptions;
  const done = readStream(reading).then(() => visited);
  done.catch(() => undefined);
  await clock.advance(20_000);
  return done;
};

test('a scan ends at the last message that existed, or when the server has no more', async () => {
  expect(
    await read(2, [
      ['a', 1],
      ['b', 2],
      ['later', 3],
    ]),
  ).toEqual(['a', 'b', 'later']);
  expect(await read(3, [['a', 1], ['b', 2], 'idle'])).toEqual(['a', 'b']);
  expect(await read(0, [])).toEqual([]);
});

test('messages that were lost in transit are delivered again', async () => {
  const whole: readonly Delivered[] = [
    ['a', 1],
    ['b', 2],
    ['c', 3],
  ];
  expect(
    await read(
      3,
      [
        ['a', 1],
        ['c', 3],
        ['newer', 4],
      ],
      whole,
    ),
  ).toEqual(['a', 'c', 'newer', 'a', 'b', 'c']);
  expect(await read(3, [['a', 1], ['c', 3], 'idle'], whole)).toEqual(['a', 'c', 'a', 'b', 'c']);
});

test('a consumer that does not start is replaced', async () => {
  expect(await read(1, unreachable, unreachable, [['a', 1]])).toEqual(['a']);
});

test('a scan fails if the server stops responding', async () => {
  await expect(read(2, [['a', 1]])).rejects.toThrow('timeout');
});
