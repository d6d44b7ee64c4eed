/** The baselines: a plain function call, and unsupervised XState inline, in a thread and in a process. */
import { fork } from 'node:child_process';
import { fileURLToPath } from 'node:url';
import { Worker } from 'node:worker_threads';
import { type AnyActor, createActor } from 'xstate';
import { type BenchSubject, createPacedSender, type SubjectFactory, timeUntilHandled } from './contestant.ts';
import { type CounterEvent, countEvent, counterMachine, crashEvent, firstMessageHook } from './counterMachine.ts';

/** Measures the cost of handling a message without an actor. */
export const openPlainFunction: SubjectFactory = (): BenchSubject => {
  const handle = (state: { readonly count: number }, event: CounterEvent) =>
    event.type === 'count' ? { count: state.count + 1 } : state;
  let state = { count: 0 };
  return {
    send: (messages) => {
      for (let i = 0; i < messages; i++) state = handle(state, countEvent);
    },
  };
};

/** Uses `createActor` and `actor.send` directly. A subscriber replaces the actor after an error. */
export const openXState: SubjectFactory = (): BenchSubject => {
  const start = (): AnyActor => createActor(counterMachine).start();
  const counter = start();
  return {
    send: (messages) => {
      for (let i = 0; i < messages; i++) counter.send(countEvent);
    },
    spawn: (actors) => {
      const counters = Array.from({ length: actors }, start);
      return () => {
        for (const actor of counters) actor.stop();
      };
    },
    restart: createRestart(),
    pace: createPacedSender(() => counter.send(countEvent)),
  };
};

const createRestart = (): (() => Promise<number>) => {
  let actor: AnyActor | undefined;
  supervise((newActor) => {
    actor = newActor;
  });
  return () =>
    timeUntilHandled((onHandled) => {
      firstMessageHook.onHandled = onHandled;
      const crashedActor = actor;
      crashedActor?.send(crashEvent);
      const sendAfterRestart = () =>
        actor === crashedActor ? setImmediate(sendAfterRestart) : actor?.send(countEvent);
      sendAfterRestart();
    });
};

/** A minimal supervisor, which replaces the actor when it reports an error. */
const supervise = (onStarted: (actor: AnyActor) => void): void => {
  const actor = createActor(counterMachine);
  actor.subscribe({ error: () => supervise(onStarted) });
  onStarted(actor.start());
};

/** The common interface of a worker thread and a child process. */
interface IsolatedActor {
  post(event: CounterEvent): void;
  on(event: 'message' | 'exit', listener: () => void): void;
}

const script = fileURLToPath(new URL(`./rawGuest${import.meta.url.slice(-3)}`, import.meta.url));

const launchers: Readonly<Record<'thread' | 'process', () => IsolatedActor>> = {
  thread: () => {
    const worker = new Worker(script);
    // The worker crashes on purpose, and its `exit` event triggers the restart.
    worker.on('error', () => {});
    return { post: (event) => worker.postMessage(event), on: (event, listener) => void worker.on(event, listener) };
  },
  process: () => {
    const child = fork(script, { stdio: 'ignore', execArgv: [] });
    return { post: (event) => void child.send(event), on: (event, listener) => void child.on(event, listener) };
  },
};

/** Runs the statechart in a plain worker thread or child process, which is replaced whenever it exits. */
export const openIsolated = async (isolation: 'thread' | 'process'): Promise<BenchSubject> => {
  let onHandled = (): void => {};
  const start = (): IsolatedActor => {
    const isolatedActor = launchers[isolation]();
    isolatedActor.on('message', () => onHandled());
    isolatedActor.on('exit', () => {
      currentActor = start();
      // The message is queued in the channel until the replacement has started.
      currentActor.post(countEvent);
    });
    return isolatedActor;
  };
  let currentActor: IsolatedActor = start();
  await timeUntilHandled((done) => {
    onHandled = done;
    currentActor.post(countEvent);
  });
  return {
    send: () => {},
    restart: () =>
      timeUntilHandled((done) => {
        onHandled = done;
        currentActor.post(crashEvent);
      }),
  };
};
