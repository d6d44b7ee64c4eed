/**
 * A Vitest pool that keeps one worker thread for all mutants of a file. Stryker switches mutants with a global variable,
 * so the modules need not be loaded again, which would take many times as long as the tests.
 *
 * A static mutant takes effect while its module loads, so it gets a new thread.
 */
import { EventEmitter } from 'node:events';
import { ThreadsPoolWorker } from 'vitest/node';

let sharedWorker;
let hasStarted = false;
/** Forwards the events of the shared worker to the current run. */
const events = new EventEmitter();

const startSharedWorker = async (options) => {
  sharedWorker = new ThreadsPoolWorker(options);
  hasStarted = false;
  await sharedWorker.start();
  for (const name of ['message', 'error', 'exit']) sharedWorker.on(name, (value) => events.emit(name, value));
  sharedWorker.on('exit', () => (sharedWorker = undefined));
};

const reply = (type) => queueMicrotask(() => events.emit('message', { type, __vitest_worker_response__: true }));

const borrowSharedWorker = (options) => ({
  name: 'threads',
  on: (name, listener) => events.on(name, listener),
  off: (name, listener) => events.off(name, listener),
  deserialize: (data) => data,
  start: async () => sharedWorker ?? startSharedWorker(options),
  stop: async () => void events.removeAllListeners(),
  send: (message) => {
    if (message.type === 'stop') return reply('stopped');
    if (message.type === 'start' && hasStarted) return reply('started');
    hasStarted = true;
    // Stryker selects the tests of each mutant in the configuration, which a worker otherwise receives only once.
    const context = { ...message.context, config: options.project.serializedConfig };
    return sharedWorker.send(message.type === 'run' ? { ...message, context } : message);
  },
});

/** A plugin is needed, because Stryker overrides the option `pool`. */
export const reusedThread = () => ({
  name: 'reused-thread',
  configureVitest: ({ project }) => {
    const createPoolWorker = (options) =>
      project.getProvidedContext().mutantActivation === 'static'
        ? new ThreadsPoolWorker(options)
        : borrowSharedWorker(options);
    Object.assign(project.config, { pool: 'reused-thread', poolRunner: { name: 'reused-thread', createPoolWorker } });
  },
});
