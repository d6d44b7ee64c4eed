/** Live inspection: leases, the envelope format, and isolation of the actor from its watchers. */
import { describe, expect, test } from 'vitest';
import { type ChildDefinition, supervisor } from '../../../index.ts';
import type { Instance } from '../../../runtime/core/instance/instance.ts';
import type { System } from '../../../runtime/system/system.ts';
import { child, startSystem } from '../../support/runtime/counter.ts';
import { group, Stage } from '../../support/web/programs.ts';

const id = 'node-1/counter';
const runningActor = (system: System): Instance => system.child(id).current?.unit as Instance;

describe('watching', () => {
  const watched = async (children?: readonly ChildDefinition[]) => {
    const system = await startSystem(children);
    const seen: { actor: string; envelope: Record<string, unknown> }[] = [];
    system.operator.watch('node-1', '*', (actor, envelope) => {
      seen.push({ actor, envelope: envelope as Record<string, unknown> });
    });
    const send = () => system.ask('actor.send', { id, event: { type: 'count' } });
    const lease = (ttlMs = 1_000, actor = 'counter') => system.ask('live.watch', { actor, ttlMs });
    return { ...system, seen, send, lease, types: () => seen.splice(0).map(({ envelope }) => envelope.type) };
  };
  const both = ['@xstate.event', '@xstate.snapshot'];

  test('publishes nothing without a lease', async () => {
    const { seen, send } = await watched();
    await send();
    expect(seen).toEqual([]);
  });

  test('publishes the current state first, and then every event with its snapshot', async () => {
    const { seen, send, lease, clock } = await watched();
    expect(await lease()).toEqual({ subject: 'live.node-1.counter', ttlMs: 1_000 });
    await send();
    await clock.settle();
    const snapshot = { value: 'low', tags: ['low'], status: 'active' };
    expect(seen).toEqual([
      {
        actor: 'counter',
        envelope: {
          v: 1,
          type: '@xstate.actor',
          actor: id,
          atMs: 1_000_000,
          snapshot: { ...snapshot, context: { count: 0, extra: null } },
        },
      },
      {
        actor: 'counter',
        envelope: { v: 1, type: '@xstate.event', actor: id, atMs: 1_000_000, event: { type: 'count' } },
      },
      {
        actor: 'counter',
        envelope: {
          v: 1,
          type: '@xstate.snapshot',
          actor: id,
          atMs: 1_000_000,
          event: { type: 'count' },
          snapshot: { ...snapshot, context: { count: 1, extra: null } },
          taken: [{ from: '', to: [], event: 'count' }],
        },
      },
    ]);
  });

  test('stops when the lease expires, unless it is renewed', async () => {
    const { send, lease, clock, pending, types } = await watched();
    await lease();
    await clock.advance(900);
    await lease();
    await clock.advance(900);
    await send();
    expect(types()).toEqual(['@xstate.actor', ...both]);
    await clock.advance(101);
    await send();
    expect(types()).toEqual([]);
    expect(pending()).toBe(0);
    await lease();
    await clock.settle();
    expect(types()).toEqual(['@xstate.actor']);
  });

  test('continues after a restart, starting with the new initial state', async () => {
    const { ask, send, lease, types } = await watched();
    await lease();
    await ask('supervisor.restart', { id });
    await send();
    expect(types()).toEqual(['@xstate.actor', '@xstate.actor', ...both]);
  });

  test('reports a crash with its event and error before the restart', async () => {
    const { system, seen, lease, clock, send } = await watched();
    await lease();
    await send();
    const poison = {
      type: 'keep',
      get what(): never {
        throw new Error('no server at nats://me:secret@host');
      },
    };
    runningActor(system).deliver(poison);
    await clock.settle();
    await clock.advance(500);
    const told = seen.map(({ envelope }) => envelope).slice(3);
    expect(told).toMatchObject([
      {
        type: '@xstate.snapshot',
        event: { type: 'keep' },
        snapshot: { value: 'low', status: 'error', error: { message: 'no server at nats://[redacted]@host' } },
      },
      { type: '@xstate.actor', snapshot: { status: 'active', context: { count: 0 } } },
    ]);
  });

  test('removing an actor drops its observers, but a lease covers a new actor with the same name', async () => {
    const { ask, system, send, lease, clock, types } = await watched();
    const replace = async () => {
      await ask('supervisor.stop', { id });
      system.supervisor('node-1').command('command.delete', 'counter');
      system.supervisor('node-1').add(child());
      await clock.settle();
    };
    const seen: string[] = [];
    system.watch(id, ({ type }) => void seen.push(type));
    await replace();
    await send();
    expect(seen).toEqual([]);
    await lease();
    await replace();
    types();
    await send();
    await clock.settle();
    expect(types()).toEqual(both);
  });

  test('a lease can expire while its actor is down', async () => {
    const { ask, send, lease, clock, types } = await watched();
    await lease();
    await ask('supervisor.stop', { id });
    await clock.advance(1_001);
    await ask('supervisor.start', { id });
    await send();
    expect(types()).toEqual(['@xstate.actor']);
  });

  test('a supervisor can be watched, and its lease expires normally', async () => {
    const stage = new Stage();
    const { lease, clock, types } = await watched([supervisor(group([stage.program('a')], { name: 'inner' }))]);
    await lease(1_000, 'inner');
    stage.ends('a');
    await clock.settle();
    expect(types()).toEqual(['@xstate.actor', ...both, ...both]);
    await clock.advance(1_001);
    stage.ends('a');
    await clock.settle();
    expect(types()).toEqual([]);
  });

  test('rejects a lease for an unknown actor or with too long a duration', async () => {
    const { lease } = await watched();
    expect(await lease(1_000, 'nobody')).toEqual({ code: 'NOT_FOUND' });
    expect(await lease(10_001)).toEqual({ code: 'BAD_REQUEST' });
  });

  test('a watcher that joins later also receives the current state', async () => {
    const { ask, send, lease, clock, types } = await watched();
    await lease();
    await send();
    types();
    await ask('live.watch', { actor: 'counter', ttlMs: 1_000, joins: true });
    await lease();
    await clock.settle();
    expect(types()).toEqual(['@xstate.actor']);
  });

  test('an unreadable value is shown as a placeholder and does not crash the actor', async () => {
    const { system, lease, clock, seen } = await watched();
    const unreadable = {
      get secret(): never {
        throw new Error('not to be read');
      },
    };
    await lease();
    runningActor(system).deliver({ type: 'keep', what: unreadable });
    await clock.settle();
    expect(seen.at(-1)?.envelope).toMatchObject({ snapshot: { context: { extra: { secret: '(unreadable)' } } } });
  });

  test('a throttled actor still publishes every event and state, and its context follows later', async () => {
    const { system, lease, clock, seen, pending } = await watched();
    const actor = runningActor(system);
    await lease();
    actor.deliver({ type: 'keep', what: { rows: Array.from({ length: 20_000 }, (_, row) => ({ row })) } });
    for (let i = 0; i < 200; i++) actor.deliver({ type: 'count' });
    await clock.settle();
    const told = () =>
      seen.filter(({ envelope }) => envelope.type === '@xstate.snapshot').map(({ envelope }) => envelope);
    // The first steps are published at once. The rest are batched, because one write per step would cost more than the
    // step.
    expect(told()).toHaveLength(10);
    await clock.advance(50);
    const steps = told();
    expect(steps).toHaveLength(201);
    expect(steps.at(-1)).toMatchObject({ event: { type: 'count' }, snapshot: { value: 'high', cut: true } });
    expect(steps[3]?.taken).toEqual([
      { from: '', to: [], event: 'count' },
      { from: 'low', to: ['high'], event: '' },
    ]);
    expect(JSON.stringify(seen).length).toBeLessThan(1_000_000);
    await clock.advance(500);
    expect(seen.at(-1)?.envelope).toMatchObject({ type: '@xstate.actor', snapshot: { context: { count: 200 } } });
    await clock.advance(1_000);
    expect(pending()).toBe(0);
  });

  test('other observers do not interfere with a lease, and are unaffected when one fails', async () => {
    const { system, send, lease, clock, logged, types } = await watched();
    const seen: string[] = [];
    system.watch(id, () => {
      throw new Error('cannot look');
    });
    system.watch(id, ({ type }) => void seen.push(type));
    await lease();
    await send();
    await send();
    await clock.settle();
    expect(seen).toEqual(['count', 'count']);
    expect(types()).toEqual(['@xstate.actor', ...both, ...both]);
    const failure = { fields: { unit: id, error: 'cannot look' } };
    expect(logged('observer_failed')).toMatchObject([failure, failure]);
  });

  test('an unavailable NATS server does not affect the watched actor', async () => {
    const { system, lease, hub } = await watched();
    await lease();
    hub.setServing(false);
    runningActor(system).deliver({ type: 'count' });
    await runningActor(system).look();
    expect(runningActor(system).look().context).toMatchObject({ count: 1 });
  });

  test('stopping the system ends all leases', async () => {
    const { system, lease, clock, pending } = await watched();
    await lease();
    system.stop();
    await clock.settle();
    expect(pending()).toBe(0);
  });
});
