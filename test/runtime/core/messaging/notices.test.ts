/** Tests how waits, asks, applications and actors learn that an actor has exited. */
import { expect, test } from 'vitest';
import { assign, setup } from 'xstate';
import {
  action,
  actor,
  type ChildDefinition,
  type ChildOptions,
  createSystem,
  createVirtualWorld,
  defineActor,
  defineSupervisor,
  type Notice,
  noticesOf,
  type SupervisorOptions,
  supervisor,
  task,
} from '../../../../index.ts';
import { atOnce } from '../../../support/web/programs.ts';

/** Runs one job at a time. The job `bad` fails while it runs, and the event `worse` crashes the actor immediately. */
const worker = defineActor({
  name: 'worker',
  machine: setup({
    types: {
      context: {} as { readonly done: string },
      events: {} as { readonly type: 'work'; readonly job: string } | { readonly type: 'worse' } | { type: 'end' },
    },
    actors: { work: task<string, string>() },
    actions: { fail: action(), keep: assign({ done: (_, job: string) => job }) },
  }).createMachine({
    context: { done: '' },
    initial: 'idle',
    on: { worse: { actions: 'fail' }, end: '.over' },
    states: {
      idle: { on: { work: 'working' } },
      working: {
        invoke: {
          src: 'work',
          input: ({ event }) => (event.type === 'work' ? event.job : ''),
          onDone: { target: 'idle', actions: { type: 'keep', params: ({ event }) => event.output } },
        },
      },
      over: { type: 'final' },
    },
  }),
  effects: ({ clock }) => ({
    fail: () => {
      throw new Error('worse');
    },
    work: async (job) => {
      await new Promise<void>((resolve) => void clock.after(100, resolve));
      if (job === 'bad') throw new Error(`cannot do ${job}`);
      return job;
    },
  }),
});

const open = async (children: readonly ChildDefinition[], more: Partial<SupervisorOptions> = {}) => {
  const virtual = createVirtualWorld();
  const tree = defineSupervisor({ name: 'app', strategy: 'one_for_one', ...more, children });
  const system = await createSystem({ tree, world: virtual.world, attributeErrors: false });
  return { ...virtual, system, ref: system.actor(worker) };
};
const one = (options: ChildOptions = {}) => open([actor(worker, { backoff: atOnce, ...options })]);

/** Returns a function that reports a promise's current outcome. */
const fateOf = (promise: Promise<unknown>): (() => unknown) => {
  let fate: unknown = 'waits';
  promise.then(
    () => {
      fate = 'found';
    },
    ({ code, message }: { code: string; message: string }) => {
      fate = `${code} ${message}`;
    },
  );
  return () => fate;
};
const ended = (why: string): string => `ACTOR_ENDED 'node-1/worker' has ended: ${why}`;

test('a wait for the result of a crashed task fails promptly with the exit reason', async () => {
  const { ref, clock, pending } = await one();
  ref.send({ type: 'work', job: 'bad' });
  const fate = fateOf(ref.waitFor(({ context }) => context.done === 'bad'));
  await clock.advance(600);
  expect(fate()).toBe(ended('error(CRASH): cannot do bad'));
  expect(pending()).toBe(0);
});

test('a wait continues across a restart while the actor has pending work', async () => {
  const { ref, clock } = await one();
  const fate = fateOf(ref.waitFor(({ context }) => context.done === 'b'));
  ref.send({ type: 'worse' });
  await clock.advance(200);
  ref.send({ type: 'work', job: 'a' });
  await clock.advance(300);
  ref.send({ type: 'work', job: 'b' });
  await clock.advance(100);
  expect(fate()).toBe('found');
});

test('a wait fails immediately if the actor or its supervisor has exited permanently', async () => {
  const first = await one({ restart: 'transient' });
  const fate = fateOf(first.ref.waitFor(() => false));
  first.ref.send({ type: 'end' });
  await first.clock.settle();
  expect(fate()).toBe(ended('normal'));
  const late = fateOf(first.ref.waitFor(() => false));
  await first.clock.settle();
  expect(late()).toBe(ended('normal'));
  const inner = defineSupervisor({ name: 'inner', strategy: 'one_for_one', intensity: 0, children: [actor(worker)] });
  const second = await open([supervisor(inner, { restart: 'temporary' })]);
  const below = fateOf(second.ref.waitFor(() => false));
  second.ref.send({ type: 'worse' });
  await second.clock.settle();
  expect(below()).toMatch(/^NOT_FOUND/);
});

test('an ask resolves with the reply, or rejects with the reason why there is none', async () => {
  const { ref, clock } = await one({ mailbox: { capacity: 1, overflow: 'reject' } });
  const ask = (job: string) =>
    ref.ask({ type: 'work', job }, ({ context }) => (context.done === job ? job : undefined));
  const good = ask('a');
  await clock.advance(100);
  expect(await good).toBe('a');
  const bad = fateOf(ask('bad'));
  await clock.advance(100);
  expect(bad()).toBe(ended('error(CRASH): cannot do bad'));
  const worse = fateOf(ref.ask({ type: 'worse' }, () => undefined));
  await clock.settle();
  expect(worse()).toBe(ended('error(CRASH): worse'));
  const late = fateOf(ref.ask({ type: 'work', job: 'c' }, () => undefined, { withinMs: 10 }));
  await clock.advance(10);
  expect(late()).toMatch(/^DEADLINE_EXCEEDED/);
  const nobody = fateOf((await one()).system.actor('nobody').ask({ type: 'go' }, () => undefined));
  await clock.settle();
  expect(nobody()).toBe("UNIT_STATE 'node-1/nobody' did not accept the event: stopped");
});

test('an application is notified of restarts, exits and dead letters, including the original event', async () => {
  const { system, ref, clock } = await one({ restart: 'transient' });
  const mine: Notice[] = [];
  const all: Notice[] = [];
  const stop = ref.onNotice((notice) => mine.push(notice));
  system.onNotice((notice) => all.push(notice));
  const worse = { type: 'worse' } as const;
  ref.send(worse);
  await clock.settle();
  const id = 'node-1/worker';
  expect(mine).toMatchObject([
    { type: 'deadLetter', id, incarnation: 1, reason: 'crashed' },
    { type: 'ended', id, incarnation: 1, reason: { message: 'worse' }, restarts: true },
    { type: 'started', id, incarnation: 2 },
  ]);
  expect(mine[0]).toHaveProperty('event', worse);
  expect(all).toEqual(mine);
  stop();
  ref.send({ type: 'end' });
  expect([mine.length, all.at(-1)]).toMatchObject([3, { type: 'ended', reason: { type: 'normal' }, restarts: false }]);
});

test('a listener that throws stays subscribed, and does not affect the actor', async () => {
  const { system, ref } = await one();
  let calls = 0;
  system.onNotice(() => {
    calls++;
    throw new Error('mine');
  });
  ref.send({ type: 'worse' });
  expect([calls, system.whichChildren()[0]?.status]).toEqual([3, 'running']);
});

test('an actor receives the notices of another actor as events', async () => {
  const nurse = defineActor({
    name: 'nurse',
    machine: setup({
      types: {
        context: {} as { readonly seen: readonly string[] },
        events: {} as { readonly type: 'fell'; readonly why: string },
      },
      actions: { note: assign({ seen: ({ context, event }) => [...context.seen, event.why] }) },
    }).createMachine({ context: { seen: [] }, on: { fell: { actions: 'note' } } }),
    hears: () => [
      noticesOf(worker, (notice) =>
        notice.type === 'ended' && notice.reason.type === 'error'
          ? { type: 'fell', why: notice.reason.message }
          : undefined,
      ),
    ],
  });
  const { system, ref, clock } = await open([actor(nurse), actor(worker, { backoff: atOnce })]);
  ref.send({ type: 'worse' });
  await clock.settle();
  expect((await system.actor(nurse).snapshot()).context.seen).toEqual(['worse']);
});

test('a subscription ends when a dynamic child is removed, but survives restarts', async () => {
  const pool = defineSupervisor({
    name: 'pool',
    strategy: 'dynamic',
    template: actor(worker, { restart: 'temporary' }),
  });
  const inner = defineSupervisor({ name: 'inner', strategy: 'one_for_one', intensity: 0, children: [actor(worker)] });
  const { system, ref, clock } = await open([supervisor(pool), supervisor(inner, { backoff: atOnce })]);
  let [gone, stays] = [0, 0];
  const first = await system.startChild(pool, { name: 'x' });
  first.subscribe(() => gone++);
  ref.subscribe(() => stays++);
  first.send({ type: 'end' });
  const again = await system.startChild(pool, { name: 'x' });
  const before = gone;
  again.send({ type: 'work', job: 'a' });
  ref.send({ type: 'worse' });
  await clock.settle();
  const seen = stays;
  ref.send({ type: 'work', job: 'a' });
  expect([gone, stays]).toEqual([before, seen + 1]);
});
