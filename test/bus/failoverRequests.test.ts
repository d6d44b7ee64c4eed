/** Tests that an expensive request moves to another validator only if its own has failed. */
import { expect, test } from 'vitest';
import type { BusRequest } from '../../bus/bus.ts';
import { MemoryHub } from '../../bus/memory.ts';
import { IsochronError } from '../../protocol/errors.ts';
import { verbs } from '../../protocol/verbs.ts';
import { createVirtualClock } from '../../runtime/clock/virtualClock.ts';
import { createSeededRandom } from '../../runtime/world/random.ts';
import { delay } from '../../timing/waiting.ts';

const claim = { devicePseudonym: '00'.repeat(12), epoch: 1, proof: '00'.repeat(32) };

/** The validator that gets the first request behaves as `first` says. Later requests succeed immediately. */
const setUp = (first: { takesMs?: number; isHung?: true; error?: IsochronError }, validators = ['a', 'b']) => {
  const clock = createVirtualClock();
  const hub = new MemoryHub({ clock });
  const common = { cluster: 'lab', clock, random: createSeededRandom(1), verbs };
  const received: (BusRequest & { node: string })[] = [];
  const probes: BusRequest[] = [];
  for (const node of ['a', 'b']) {
    const bus = hub.connect({ ...common, node, role: 'validator' });
    bus.setReady(true);
    bus.answer('epoch.get', (request) => ({ count: probes.push(request) }));
    bus.answer('mat.issue', async (request) => {
      const attempt = received.push({ ...request, node });
      if (attempt > 1) return { attempt };
      if (first.error) throw first.error;
      if (first.isHung) bus.answerOnly([]);
      await delay(clock, first.takesMs ?? 0);
      return { attempt };
    });
  }
  const device = hub.connect({ ...common, node: 'device-1', role: 'device', validators });
  const issue = async (options = {}): Promise<unknown> => {
    const reply = device.ask('any', 'mat.issue', claim, { timeoutMs: 2_000, ...options }).catch(({ code }) => code);
    await clock.advance(2_000);
    return reply;
  };
  return { issue, probes, received };
};

test.each([
  ['is busy', { takesMs: 1_900 }, { attempt: 1 }, 1],
  ['is busy for too long', { takesMs: 3_000 }, 'ASK_TIMEOUT', 1],
  ['is overloaded', { error: new IsochronError('MAT_NOT_SIGNED', 503, '') }, { attempt: 2 }, 2],
  ['has a crashed actor', { error: new IsochronError('UNIT_STATE', 409, '') }, { attempt: 2 }, 2],
  ['rejects the request', { error: new IsochronError('BAD_PROOF', 403, '') }, 'BAD_PROOF', 1],
])('a request is repeated only if necessary when the first validator %s', async (_, first, outcome, attempts) => {
  const { issue, received } = setUp(first);
  expect([await issue(), received.length]).toEqual([outcome, attempts]);
});

test('the probes of a busy validator become less frequent', async () => {
  const { issue, probes } = setUp({ takesMs: 1_900 });
  await issue();
  expect(probes).toHaveLength(5);
});

test('a hung validator delays only the first request', async () => {
  const { issue, received } = setUp({ takesMs: 60_000, isHung: true });
  for (const attempt of [2, 3, 4]) expect(await issue()).toEqual({ attempt });
  expect(received.map(({ timeoutMs }) => timeoutMs)).toEqual([2_000, 1_400, 2_000, 2_000]);
});

test('a request that a validator lost in a quick restart is sent again', async () => {
  const clock = createVirtualClock();
  const hub = new MemoryHub({ clock });
  const common = { cluster: 'lab', clock, random: createSeededRandom(1), verbs };
  const start = (node: string, issue: () => unknown) => {
    const bus = hub.connect({ ...common, node, role: 'validator' });
    bus.setReady(true);
    bus.answer('epoch.get', () => ({}));
    bus.answer('mat.issue', issue);
    return bus;
  };
  const crashing = start('a', () => delay(clock, 60_000));
  start('b', () => ({ node: 'b' }));
  const device = hub.connect({ ...common, node: 'device-1', role: 'device', validators: ['a'] });
  const reply = device.ask('any', 'mat.issue', claim, { timeoutMs: 10_000 }).catch(({ code }) => code);
  await clock.advance(150);
  hub.kill(crashing);
  await clock.advance(500);
  start('a', () => ({ node: 'a' }));
  await clock.advance(10_000);
  expect(await reply).toEqual({ node: 'b' });
});

test('a caller with a long timeout tolerates a longer silence', async () => {
  expect(await setUp({ takesMs: 1_900, isHung: true }).issue({ timeoutMs: 20_000 })).toEqual({ attempt: 1 });
});

test('a validator ignores the hedges of a request that it is still handling', async () => {
  const clock = createVirtualClock();
  const hub = new MemoryHub({ clock });
  const common = { cluster: 'lab', clock, random: createSeededRandom(1), verbs };
  const validator = hub.connect({ ...common, node: 'a', role: 'validator' });
  let calls = 0;
  validator.setReady(true);
  validator.answer('epoch.get', () => {
    calls++;
    return delay(clock, 600);
  });
  const device = hub.connect({ ...common, node: 'device-1', role: 'device', validators: ['a'] });
  await Promise.all([device.ask('any', 'epoch.get', {}), clock.advance(700)]);
  expect(calls).toBe(1);
});

test('requests alternate between the validators, and count as requests to any', async () => {
  const { issue, received } = setUp({});
  await issue();
  await issue();
  expect(received.map(({ any, node }) => [node, any]).sort()).toEqual([
    ['a', true],
    ['b', true],
  ]);
});

test.each([[[]], [['removed']]])('a client that knows the validators %j still reaches one', async (validators) => {
  expect(await setUp({ takesMs: 1_000 }, validators).issue()).toEqual({ attempt: 1 });
});
