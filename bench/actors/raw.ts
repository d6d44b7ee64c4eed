/** The baselines: a plain function call, and unsupervised XState inline, in a thread and in a process. */
import { fork } from 'node:child_process';
import { fileURLToPath } from 'node:url';
import { Worker } from 'node:worker_threads';
import { type AnyActor, createActor } from 'xstate';
import { type Contestant, type Open, paced, timed } from './contestant.ts';
import { type CounterEvent, count, counterMachine, crash, first } from './counterMachine.ts';

/** Measures the cost of handling a message without an actor. */
export const openPlain: Open = (): Contestant => {
  const handle = (state: { readonly count: number }, event: CounterEvent) =>
    event.type === 'count' ? { count: state.count + 1 } : state;
  let state = { count: 0 };
  return {
    send: (messages) => {
      for (let i = 0; i < messages; i++) state = handle(state, count);
    },
  };
};

/** Uses `createActor` and `actor.send` directly. A subscriber replaces the actor after an error. */
export const openXState: Open = (): Contestant => {
  const start = (): AnyActor => createActor(counterMachine).start();
  const counter = start();
  return {
    send: (messages) => {
      for (let i = 0; i < messages; i++) counter.send(count);
    },
    spawn: (actors) => {
      const counters = Array.from({ length: actors }, start);
      return () => {
        for (const actor of counters) actor.stop();
      };
    },
    restart: createRestart(),
    pace: paced(() => counter.send(count)),
  };
};

const createRestart = (): (() => Promise<number>) => {
  let actor: AnyActor | undefined;
  supervise((next) => {
    actor = next;
  });
  return () =>
    timed((handled) => {
      first.handled = handled;
      const crashedActor = actor;
      crashedActor?.send(crash);
      const sendAfterRestart = () => (actor === crashedActor ? setImmediate(sendAfterRestart) : actor?.send(count));
      sendAfterRestart();
    });
};

/** A minimal supervisor, which replaces the actor when it reports an error. */
const supervise = (use: (actor: AnyActor) => void): void => {
  const actor = createActor(counterMachine);
  actor.subscribe({ error: () => supervise(use) });
  use(actor.start());
};

/** The common interface of a worker thread and a child process. */
interface Guest {
  post(event: CounterEvent): void;
  on(event: 'message' | 'exit', listener: () => void): void;
}

const script = fileURLToPath(new URL(`./rawGuest${import.meta.url.slice(-3)}`, import.meta.url));

const guests: Readonly<Record<'thread' | 'process', () => Guest>> = {
  thread: () => {
    const worker = new Worker(script);
    worker.on('error', () => {});
    return { post: (event) => worker.postMessage(event), on: (event, listener) => void worker.on(event, listener) };
  },
  process: () => {
    const child = fork(script, { stdio: 'ignore', execArgv: [] });
    return { post: (event) => void child.send(event), on: (event, listener) => void child.on(event, listener) };
  },
};

/** Runs the statechart in a plain worker thread or child process, which is replaced whenever it exits. */
export const openIsolated = async (isolation: 'thread' | 'process'): Promise<Contestant> => {
  let handled = (): void => {};
  const start = (): Guest => {
    const guest = guests[isolation]();
    guest.on('message', () => handled());
    guest.on('exit', () => {
      current = start();
      // The message is queued in the channel until the replacement has started.
      current.post(count);
    });
    return guest;
  };
  let current: Guest = start();
  await timed((done) => {
    handled = done;
    current.post(count);
  });
  return {
    send: () => {},
    restart: () =>
      timed((done) => {
        handled = done;
        current.post(crash);
      }),
  };
};
