/**
 * Actors for the isolation tests, which crash, hang or use their World on command. This file is JavaScript and imports
 * from dist/ because worker threads and child processes load it.
 */
import { spawn } from 'node:child_process';
import { writeFileSync } from 'node:fs';
import { assign, setup } from 'xstate';
import { defineActor, hears } from '../../../dist/runtime/core/definition/define.js';
import { action, activity } from '../../../dist/runtime/core/definition/placeholder.js';
import { StartDeclinedError } from '../../../dist/runtime/core/errors.js';
import { fact } from '../../../dist/runtime/core/messaging/facts.js';
import { every } from '../../../dist/timing/waiting.js';

const ask = fact('test.ask');
const tell = fact('test.tell', { orphaned: () => -1 });
const seen = fact('test.seen');

const fail = () => {
  throw new Error('boom');
};
const spin = (ms) => {
  const end = performance.now() + ms;
  while (performance.now() < end);
};
const hold = [];
const fill = () => {
  for (;;) hold.push(new Array(1_000_000).fill(hold.length + 0.5));
};
const sleeper = (seconds, options) => spawn('sleep', [String(seconds)], { stdio: 'ignore', ...options });

/** The commands that a `do` event can name. */
const commands = {
  throw: fail,
  throwLater: () => void setTimeout(fail, 1),
  reject: () => void Promise.reject(new Error('boom')),
  exit0: () => process.exit(0),
  exit3: () => process.exit(3),
  abort: () => process.abort(),
  killSelf: () => process.kill(process.pid, 'SIGKILL'),
  terminateSelf: () => process.kill(process.pid, 'SIGHUP'),
  fill,
  hang: () => spin(1e9),
  busy: () => spin(600),
  spawn: ({ log }, params) => log.info('spawned', { pid: sleeper(3_600, params).pid }),
  spawnAndHang: () => {
    sleeper(3_600);
    spin(1e9);
  },
  spawnAndExit: () => {
    sleeper(3_600);
    process.exit(0);
  },
  log: ({ log }) => log.info('deed_done', { by: 'it' }),
  count: ({ metrics }) => {
    metrics.count('deeds_total', { kind: 'a' });
    metrics.count('deeds_total', { kind: 'a' });
    metrics.gauge('deeds', 7);
    metrics.histogram('deed_seconds').observe(0.25);
  },
  say: ({ bus }) => bus.say('beacon.beacon', new Uint8Array([1, 2, 3])),
  tell: ({ bus }) => bus.tell('operator', 'election.election', { by: 'it' }),
  ask: async ({ bus, log }, { verb }) => {
    const reply = await bus.ask('operator', verb).catch(({ code }) => ({ code }));
    log.info('answered', { reply: JSON.stringify(reply) });
  },
  keep: ({ store, log }) => {
    store.put('test.kept', { n: 1, bytes: new Uint8Array([7]) });
    store.putAll({ 'test.a': 1, 'test.b': [true, null] });
    store.delete('test.b');
    log.info('kept', { keys: store.keys('test.').join(), n: store.get('test.kept').n });
    try {
      store.put('bad key!', 1);
    } catch (error) {
      log.info('refused', { name: error.constructor.name, code: error.code });
    }
  },
  sign: ({ identity, log }) =>
    log.info('signed', {
      length: identity.sign(new Uint8Array(3)).length,
      agreed: identity.agree(new Uint8Array(32))[0],
    }),
  elapsed: ({ clock, log }) => log.info('elapsed', { ms: clock.elapsed() }),
  // Import this lazily, because it would dominate the startup time of every actor in these tests.
  radio: async ({ clock, log }, { pipe }) => {
    const { openDevice } = await import('../../../dist/hardware/device.js');
    const stream = await openDevice(pipe, { clock }, AbortSignal.timeout(1));
    stream.once('close', () => log.info('radio_closed'));
  },
  write: (_, { file }) => writeFileSync(file, ''),
  writeAtExit: (_, { file }) => void process.on('exit', () => writeFileSync(file, '')),
  linger: () => void process.on('exit', () => spin(1e9)),
  fact: ({ facts, log }) => log.info('fact', { value: facts.get(ask) ?? null }),
};

const machine = setup({
  types: {},
  actions: {
    do: action(),
    sayFact: assign({ told: ({ event }) => event.value }),
    hear: assign({ heard: ({ context, event }) => [...context.heard, event.value] }),
    count: assign({ count: ({ context }) => context.count + 1 }),
  },
  actors: { tick: activity() },
}).createMachine({
  id: 'doer',
  context: ({ input }) => ({ count: input?.from ?? 0, heard: [], told: 0 }),
  initial: 'idle',
  on: {
    count: { actions: 'count' },
    do: { actions: { type: 'do', params: ({ event }) => event } },
    state: { actions: 'sayFact' },
    heard: { actions: 'hear' },
    finish: '.done',
    next: '.busy',
  },
  states: {
    idle: { invoke: { src: 'tick' } },
    busy: { initial: 'a', states: { a: { after: { 10: 'b' } }, b: {} } },
    done: { type: 'final' },
  },
});

const doer = (name, more = {}) =>
  defineActor({
    name,
    module: import.meta.url,
    machine,
    input: () => undefined,
    effects: (world) => ({
      do: ({ what, ...params }) => commands[what](world, params),
      tick: (_input, signal) => every(world.clock, 1_000, () => {}, signal),
    }),
    receives: () => ({ 'election.heartbeat': () => ({ type: 'count' }) }),
    answers: () => ({
      'election.get': ({ context }) => ({ count: context.count, heard: context.heard }),
      'membership.get': fail,
      'epoch.get': () => new Promise(() => {}),
    }),
    hears: () => [hears(ask, (value) => ({ type: 'heard', value }))],
    states: (state) => [
      state(tell, ({ context }) => (context.told === 0 ? undefined : context.told)),
      state(seen, ({ context }) => context.heard.length),
    ],
    operable: ['count'],
    ...more,
  });

export const doerActor = doer('doer');
export const failingInput = doer('failingInput', { input: fail });
export const declining = doer('declining', {
  input: () => {
    throw new StartDeclinedError('nothing to do');
  },
});
export const slowStop = doer('slowStop', {
  effects: () => ({ do: () => new Promise(() => {}), tick: () => new Promise(() => {}) }),
});
export const takenVerb = doer('takenVerb', { answers: () => ({ 'config.get': () => ({}) }) });
/** An actor that has only a machine and no effects. */
export const bare = defineActor({
  name: 'bare',
  module: import.meta.url,
  machine: setup({}).createMachine({ initial: 'off', states: { off: { on: { press: 'on' } }, on: {} } }),
});
export const notAnActor = { name: 'elsewhere' };

/** A definition that the worker cannot find under its name. */
export const elsewhere = doer('elsewhere');
export const marked = (file) => writeFileSync(file, String(process.pid));
