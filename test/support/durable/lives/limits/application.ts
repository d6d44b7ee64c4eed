/**
 * An application that uses everything for which an actor has a limit. Each event has a unique number `n`, and its effect
 * is to add that number to `applied`.
 */
import {
  type AnyEventObject,
  type AnyStateMachine,
  assign,
  createMachine,
  emit,
  sendParent,
  spawnChild,
  stopChild,
} from 'xstate';
import * as isochron from '../../../../../index.ts';
import { keepMs } from '../model.ts';
import type { Settings } from '../scenario.ts';

export const workMs = 1_500;

export interface Ledger {
  /** The number of the event that began this life. */
  readonly bornOf: number | null;
  readonly applied: readonly number[];
  readonly padding: string;
}

interface Step {
  readonly context: Ledger;
  readonly event: AnyEventObject;
}

const childWith = (exit: object): AnyStateMachine =>
  createMachine({
    context: ({ input }: { input: object }) => input,
    initial: 'working',
    states: { working: { after: { [workMs]: 'finished' }, ...exit }, finished: { type: 'final' } },
    output: ({ context }: { context: object }) => ({ n: Reflect.get(context, 'n') }),
  } as never);

const reportToParent = sendParent(({ context }) => ({ type: 'worked', n: context.n }));
const children = { invoked: childWith({}), spawned: childWith({ exit: reportToParent }) };

const inputOf = ({ event }: Step) => ({ n: event.n, padding: event.padding });
const begin = assign(({ context, event }: Step) => ({ bornOf: context.bornOf ?? event.n }));
const apply = assign(({ context, event }: Step) => ({ applied: [...context.applied, event.n ?? event.output.n] }));

/** @param onFailure is told in which life the handler of an event has thrown */
const createLedgerMachine = (onFailure: (n: number, bornOf: number | null) => void): AnyStateMachine => {
  const failIfBroken = ({ context, event }: Step): void => {
    if (!event.isBroken) return;
    onFailure(event.n, context.bornOf);
    throw new Error('a bug in the handler');
  };
  const announce = emit(({ event }: Step) => ({ type: 'added', n: event.n, padding: event.padding }));
  const spawn = spawnChild('spawned', { id: ({ event }: Step) => `child-${event.n}`, input: inputOf } as never);
  const config = {
    context: { bornOf: null, applied: [], padding: '' },
    initial: 'new',
    on: { credit: { actions: [failIfBroken, begin, apply] } },
    states: {
      new: { on: { start: { target: 'running', actions: [begin, apply] } } },
      running: {
        initial: 'open',
        on: {
          add: { actions: [apply, announce] },
          book: { guard: ({ event }: Step) => event.isFree, actions: apply },
          grow: { actions: [apply, assign(({ event }: Step) => ({ padding: event.padding }))] },
          spawn: { actions: spawn },
          worked: { actions: [apply, stopChild(({ event }: Step) => `child-${event.n}`)] },
          forward: { actions: { type: 'sendGift', params: inputOf } },
          gift: { actions: apply },
        },
        states: {
          open: {
            on: {
              later: { guard: ({ event }: Step) => event.isFree, actions: apply },
              hold: { target: 'held', actions: apply },
              invoke: 'waiting',
              close: { target: '#closed', actions: apply },
            },
          },
          held: { on: { release: { target: 'open', actions: apply } } },
          waiting: { invoke: { src: 'invoked', input: inputOf, onDone: { target: 'open', actions: apply } } },
        },
      },
      closed: { id: 'closed', type: 'final' },
    },
  };
  return createMachine(config as never, { actors: children, actions: { sendGift: isochron.action() } } as never);
};

/** The key that receives the events of the others' outboxes. It is never closed or deleted. */
export const receiverKey = 'c';

export const createApplication = ({ idleMs }: Settings, onFailure: Parameters<typeof createLedgerMachine>[0]) => {
  const account: isochron.ActorDefinition<AnyStateMachine> = isochron.defineActor({
    name: 'account',
    machine: createLedgerMachine(onFailure),
    durable: { version: 1 },
    defers: ['later'],
    replies: { add: ({ context }: { context: Ledger }) => context.applied.length },
    effects: (world) => ({
      sendGift: (gift: unknown) => void world.actor(account, receiverKey).send({ type: 'gift', ...(gift as object) }),
    }),
  });
  const till = isochron.defineActor({ ...account, name: 'till' });
  const options = { idleMs, keepMs, hungAfterMs: Number.POSITIVE_INFINITY };
  return { account, till, children: [isochron.keyed(account, options), isochron.singleton(till)] };
};
