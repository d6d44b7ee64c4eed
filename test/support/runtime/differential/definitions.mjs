/**
 * A statechart and a job that interpret generated calls. A thread or process can only load its code from a module, so
 * a call describes what the code does. At every step, the code reports the tenant and the trace that it sees.
 */
import { AsyncLocalStorage } from 'node:async_hooks';
import { context, trace } from '@opentelemetry/api';
import { AsyncLocalStorageContextManager } from '@opentelemetry/context-async-hooks';
import { BasicTracerProvider } from '@opentelemetry/sdk-trace-base';
import { assign, emit, setup } from 'xstate';
import { action, defineActor, defineJob, isIsolated, task } from '../../../../dist/actor.js';
import { build } from './values.mjs';

export const registerSdk = () => {
  context.setGlobalContextManager(new AsyncLocalStorageContextManager().enable());
  trace.setGlobalTracerProvider(new BasicTracerProvider());
};
if (isIsolated) registerSdk();

export const tenants = new AsyncLocalStorage();
export const observe = (step) => ({
  step,
  tenant: tenants.getStore() ?? null,
  traceId: trace.getActiveSpan()?.spanContext().traceId ?? null,
});

const perform = async (call, report) => {
  report(observe('start'));
  if (call.entersTenant) tenants.enterWith(call.id);
  await (call.waits ? new Promise((resolve) => setTimeout(resolve, 1)) : undefined);
  report(observe('end'));
  const value = build(call.recipe, 'original');
  if (call.throws) throw value;
  return value;
};

export const work = defineJob({
  name: 'work',
  module: import.meta.url,
  run: (call, _signal, world) =>
    perform(call, (seen) => void world.actor('collector').send({ type: 'seen', id: call.id, seen })),
});

const report = (step) => ({ type: 'report', params: ({ context }) => ({ id: context.call.id, seen: observe(step) }) });
const finish = (field) => [
  assign({ value: ({ event }) => event[field] }),
  report('result'),
  emit(({ context }) => ({ type: 'finished', id: context.call.id, value: context.value })),
];

/** Serves one call at a time, so the result of one tenant's task releases the deferred call of another. */
const machine = setup({
  actors: { perform: task() },
  guards: {
    isDelayed: ({ event }) => {
      event.call.seenByGuard = observe('guard');
      return event.call.isDelayed;
    },
    isHandled: ({ context }) => !context.call.becomesDeadLetter,
  },
  actions: { report: action() },
}).createMachine({
  context: {},
  initial: 'idle',
  states: {
    idle: {
      exit: [
        assign({ call: ({ event }) => event.call }),
        { type: 'report', params: ({ event }) => ({ id: event.call.id, seen: event.call.seenByGuard }) },
        report('action'),
      ],
      on: { run: [{ guard: 'isDelayed', target: 'delayed' }, 'working'] },
    },
    delayed: { after: { 1: { target: 'working', actions: report('timer') } } },
    working: {
      invoke: {
        src: 'perform',
        input: ({ context }) => context.call,
        onDone: { target: 'idle', actions: finish('output') },
        onError: { guard: 'isHandled', target: 'idle', actions: finish('error') },
      },
    },
  },
});

const effects = (world) => {
  const send = ({ id, seen }) => void world.actor('collector').send({ type: 'seen', id, seen });
  return { report: send, perform: (call) => perform(call, (seen) => send({ id: call.id, seen })) };
};

export const caller = defineActor({ name: 'caller', module: import.meta.url, machine, effects, defers: ['run'] });
export const durableCaller = defineActor({
  ...caller,
  name: 'durable',
  durable: { version: 1 },
  restore: { idempotent: [] },
});
