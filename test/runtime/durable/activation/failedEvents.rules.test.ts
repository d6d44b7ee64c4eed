/** A full dead-letter queue never discards the only copy of an event. failedEvents.test.ts fills real queues. */
import { encode } from 'cbor-x';
import { expect, test } from 'vitest';
import { createMachine } from 'xstate';
import { failureOf } from '../../../../runtime/durable/activation/failedEvents.ts';
import { expandOutcome } from '../../../../runtime/durable/activation/outcomes.ts';
import { EvictionCandidates } from '../../../../storage/deadLetterEviction.ts';

const dayMs = 86_400_000;
const definition = { name: 'order', machine: createMachine({ on: { pay: {} } }) };
const fromCaller = { sender: 'process', number: 1, events: [{ type: 'pay' }] };
const batches = { 'a caller': fromCaller, 'an outbox': { ...fromCaller, origins: [{ from: 'cart', number: 1 }] } };

test.each([
  ['an outbox', 'crashed', undefined],
  ['an outbox', 'invalid', undefined],
  ['an outbox', 'deadly', undefined],
  ['an outbox', 'stopped', 'first'],
  ['an outbox', false, 'first'],
  ['a caller', 'crashed', 'allowed'],
] as const)('an event from %s with the outcome %s gets a letter whose eviction is %s', (source, outcome, eviction) => {
  const letter = failureOf(definition as never, batches[source] as never, 0, {
    outcome: expandOutcome(outcome),
  } as never);
  expect([letter?.event, letter?.eviction]).toEqual([{ type: 'pay' }, eviction]);
});

test.each([
  ['the only copy of an event', {}, undefined, [3, 5, 6, 2]],
  ['an ignored event', { eviction: 'first' }, undefined, [3, 5, 6]],
  ['an early event', { eviction: 'early', atMs: 1 }, undefined, [3, 5, 6, 2]],
  ['a letter for an actor at its own limit', {}, 'a', [3, 2]],
])('%s displaces only the letters that matter less', (_, newLetter, actor, expected) => {
  const candidates = new EvictionCandidates();
  candidates.add(1, 'a', encode({ reason: 'crashed' }));
  candidates.add(2, 'a', encode({ eviction: 'allowed' }));
  candidates.add(3, 'a', encode({ eviction: 'first' }));
  candidates.add(4, 'a', Uint8Array.of(0xb9));
  candidates.add(5, 'b', encode({ eviction: 'first' }));
  candidates.add(6, 'b', encode({ eviction: 'early', atMs: 0 }));
  candidates.add(7, 'b', encode({ eviction: 'early', atMs: 1 }));
  const evicted = Array.from({ length: 7 }, () => candidates.take(encode(newLetter), actor, dayMs));
  expect(evicted.filter((number) => number !== undefined)).toEqual(expected);
});
