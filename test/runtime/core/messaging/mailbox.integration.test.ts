/** Tests the queueing, ordering and dead letters of actors in real threads and processes. */
// @module-tag slow
import { describe, expect, test } from 'vitest';
import { setup } from 'xstate';
import type { ActorDefinition, ChildOptions } from '../../../../index.ts';

// Import from dist/, as an application would, because threads and processes run that build.
const { actor, createSystem, defineSupervisor } = (await import(
  new URL('../../../../dist/index.js', import.meta.url).href
)) as typeof import('../../../../index.ts');

/** Tells the actor to send events to another actor. An event's own `to` field is replaced with the sender's id. */
interface Tell {
  readonly type: 'tell';
  readonly to: string;
  readonly events: readonly object[];
}

/** Provides the types for the actor in noter.mjs. */
const shape = setup({
  types: {
    context: {} as { readonly notes: readonly number[] },
    events: {} as
      | { type: 'note'; n: number }
      | { type: 'hold'; ms: number }
      | { type: 'crash' }
      | { type: 'finish' }
      | { type: 'grow' }
      | Tell,
  },
}).createMachine({ context: { notes: [] }, initial: 'open', states: { open: {} } });
const { noter } = (await import(new URL('../../../support/runtime/noter.mjs', import.meta.url).href)) as {
  readonly noter: ActorDefinition<typeof shape>;
};

const backoff = { minMs: 0, maxMs: 0, jitter: 0, resetAfterMs: 60_000 };
/** A busy machine may take long to start a process. */
const longTimeout = { withinMs: 40_000 };

const start = async (options: ChildOptions, other?: ChildOptions) => {
  const second = other === undefined ? [] : [actor(noter, { backoff, name: 'other', ...other })];
  const children = [actor(noter, { backoff, ...options }), ...second];
  const tree = defineSupervisor({ name: 'app', strategy: 'one_for_one', children });
  const system = await createSystem({ tree, attributeErrors: false });
  const ref = system.actor(noter);
  /** Sends one event for each number from `from` to `to`. */
  const note = (from: number, to: number) => {
    const numbers = Array.from({ length: to - from + 1 }, (_, index) => from + index);
    return numbers.map((n) => ref.send({ type: 'note', n }));
  };
  const notes = async (length: number) =>
    (await ref.waitFor(({ context }) => context.notes.length === length, longTimeout)).context.notes;
  const letters = () =>
    system.deadLetters().letters.map(({ event, reason }) => [(event as { type: string }).type, reason]);
  return { system, ref, note, notes, letters };
};

describe('a state that cannot be cloned', () => {
  const resume: ChildOptions = { failures: [{ codes: ['CRASH'], remedy: 'resume' }] };

  test('is discarded when the actor is promoted to a thread', async () => {
    const { system, ref, note, notes } = await start({ ...resume, promoteAfter: 1 });
    note(1, 3);
    ref.send({ type: 'grow' });
    ref.send({ type: 'crash' });
    note(4, 4);
    expect(await notes(1)).toEqual([4]);
    expect(system.tree().children[0]).toMatchObject({ isolation: 'thread', incarnation: 2 });
    await system.stop();
  });

  test('crashes an isolated actor that needs it for `resume`', async () => {
    const { system, ref } = await start({ ...resume, isolation: 'thread', restart: 'temporary' });
    const exits = expect.poll(() => system.deadLetters().letters.map(({ event }) => event));
    ref.send({ type: 'grow' });
    await exits.toEqual([{ type: 'grow' }]);
    expect(system.whichChildren()).toEqual([]);
    await system.stop();
  });
});

describe.each(['inline', 'thread', 'process'] as const)('the mailbox of an actor with %s isolation', (isolation) => {
  test('queues messages beyond the in-flight limit and delivers them in order', async () => {
    const { system, ref, note, notes, letters } = await start({ isolation, mailbox: { capacity: 10 } });
    ref.send({ type: 'hold', ms: 20 });
    note(1, 15);
    expect(await notes(15)).toEqual([1, 2, 3, 4, 5, 6, 7, 8, 9, 10, 11, 12, 13, 14, 15]);
    expect(letters()).toEqual([]);
    await system.stop();
  });

  test('releases blocked senders as the actor makes progress', async () => {
    const { system, note, notes } = await start({ isolation, mailbox: { capacity: 4, overflow: 'backpressure' } });
    expect(await Promise.all(note(1, 12))).not.toContain(false);
    expect(await notes(12)).toHaveLength(12);
    await system.stop();
  });

  test('delivers the messages after a crash to the next incarnation, in order and once', async () => {
    const { system, ref, note, notes, letters } = await start({ isolation });
    ref.send({ type: 'hold', ms: 20 });
    ref.send({ type: 'crash' });
    note(1, 5);
    expect(await notes(5)).toEqual([1, 2, 3, 4, 5]);
    expect(letters()).toEqual([['crash', 'crashed']]);
    await system.stop();
  });

  test('treats the final event as handled and later events as dead letters', async () => {
    const { system, ref, note, letters } = await start({ isolation, restart: 'transient' });
    ref.send({ type: 'finish' });
    note(1, 1);
    await expect.poll(() => letters()).toEqual([['note', 'stopped']]);
    await system.stop();
  });
});

test.each(['thread', 'process'] as const)(
  'an event that cannot be copied to a %s becomes a dead letter',
  async (isolation) => {
    const { system, ref, note, notes, letters } = await start({ isolation });
    expect(ref.send({ type: 'note', n: (() => 1) as never })).toBe(false);
    note(1, 1);
    expect(await notes(1)).toEqual([1]);
    expect(letters()).toEqual([['note', 'unsendable']]);
    expect(system.tree().children[0]?.mailbox).toBe(0);
    await system.stop();
  },
);

test('a thread that is killed for hanging loses only the event that it hung on', async () => {
  const { system, ref, note, notes, letters } = await start({ isolation: 'thread', hungAfterMs: 2_000 });
  ref.send({ type: 'hold', ms: 60_000 });
  note(1, 5);
  expect(await notes(5)).toEqual([1, 2, 3, 4, 5]);
  expect(letters()).toEqual([['hold', 'crashed']]);
  await system.stop();
});

test.each([
  ['inline', 'thread'],
  ['thread', 'process'],
  ['process', 'inline'],
] as const)('messages between %s and %s actors arrive in order in both directions', async (isolation, another) => {
  const { system, ref, notes, letters } = await start({ isolation }, { isolation: another });
  const numbers = Array.from({ length: 50 }, (_, n) => n);
  const events = numbers.map((n) => ({ type: 'note', n }));
  ref.send({ type: 'tell', to: 'other', events: [...events, { type: 'tell', to: 'me', events }] });
  const view = await system.actor(noter, 'other').waitFor(({ context }) => context.notes.length === 50, longTimeout);
  expect(view.context.notes).toEqual(numbers);
  expect(await notes(50)).toEqual(numbers);
  ref.send({ type: 'tell', to: 'nobody', events: [{ type: 'note', n: 1 }] });
  await expect.poll(letters).toEqual([['note', 'stopped']]);
  await system.stop();
});
