/** Benchmarks supervised Isochron actors through the public API. */

import { Instance } from '../../runtime/core/instance/instance.ts';
import type { ActorRef } from '../../runtime/core/messaging/actorRef.ts';
import { silentLog as log } from '../../runtime/observability/log/log.ts';
import { defineSupervisor } from '../../runtime/supervisor/defineSupervisor.ts';
import { actor, supervisor } from '../../runtime/supervisor/tree.ts';
import { createSystem } from '../../runtime/system/createSystem.ts';
import {
  type BenchSubject,
  createPacedSender,
  type StopActors,
  type SubjectFactory,
  timeUntilHandled,
} from './contestant.ts';
import { counter } from './counter.ts';
import { countEvent, crashEvent, firstMessageHook } from './counterMachine.ts';

/** There is no backoff and the restart budget never runs out, so only the restart itself is measured. */
const unlimitedRestarts = { intensity: 1_000, periodMs: 1 } as const;
const backoff = { minMs: 0, maxMs: 0, jitter: 0, resetAfterMs: 0 };

const pool = defineSupervisor({ name: 'pool', strategy: 'dynamic', template: actor(counter), ...unlimitedRestarts });
const tree = defineSupervisor({
  name: 'app',
  strategy: 'one_for_one',
  ...unlimitedRestarts,
  children: [actor(counter, { backoff }), actor(counter, { name: 'crashing', backoff }), supervisor(pool)],
});

/** `isMetered` enables metrics and the attribution of uncaught errors, which are both on by default. */
export const openSupervised = async ({ isMetered }: { readonly isMetered: boolean }): Promise<BenchSubject> => {
  const options = { tree, metered: isMetered, attributeErrors: isMetered };
  const system = await createSystem(options);
  const counterRef = system.actor(counter);
  // The crashing actor needs a silent logger. It runs in a separate actor system, because a custom logger adds two
  // clock reads per message and would distort the throughput measurement.
  const crashingRef = (await createSystem({ ...options, log })).actor(counter, 'crashing');
  return {
    send: (messages) => {
      for (let i = 0; i < messages; i++) void counterRef.send(countEvent);
    },
    spawn: async (actors): Promise<StopActors> => {
      const children = await Promise.all(Array.from({ length: actors }, () => system.startChild(pool)));
      return async () => void (await Promise.all(children.map(({ id }) => system.terminateChild(id))));
    },
    restart: () =>
      timeUntilHandled((onHandled) => {
        firstMessageHook.onHandled = onHandled;
        void crashingRef.send(crashEvent);
        void crashingRef.send(countEvent);
      }),
  };
};

/** Disables the runtime's check for attached inspectors, as a baseline for measuring the cost of that check. */
export const openWithoutViewerCheck: SubjectFactory = () => {
  Object.defineProperty(Instance.prototype, 'watched', { get: () => false });
  return openSupervised({ isMetered: false });
};

/** Runs on a real bus with a fixed message rate, to measure the overhead of a viewer. */
export const openWithViewer: SubjectFactory = async ({ nats }) => {
  const singleActorTree = defineSupervisor({ name: 'app', strategy: 'one_for_one', children: [actor(counter)] });
  const system = await createSystem({
    tree: singleActorTree,
    log,
    name: 'server',
    ...(nats === undefined ? {} : { nats }),
  });
  const counterRef = system.actor(counter);
  return {
    send: (messages) => {
      for (let i = 0; i < messages; i++) void counterRef.send(countEvent);
    },
    pace: createPacedSender(() => void counterRef.send(countEvent)),
  };
};

/** Runs an actor in its own thread or process. A subscription reports when it has handled a message. */
export const openIsolated = async (isolation: 'thread' | 'process'): Promise<BenchSubject> => {
  const supervisorOptions = { name: 'app', strategy: 'one_for_one', ...unlimitedRestarts } as const;
  const children = [actor(counter, { isolation, backoff })];
  const system = await createSystem({ tree: defineSupervisor({ ...supervisorOptions, children }), log });
  const counterRef: ActorRef<typeof counter.machine> = system.actor(counter);
  const incarnation = () => system.whichChildren()[0]?.incarnation;
  const status = () => system.whichChildren()[0]?.status;
  let onHandled = (): void => {};
  counterRef.subscribe(({ context }) => {
    if (context.count === 1) onHandled();
  });
  return {
    send: () => {},
    restart: () =>
      timeUntilHandled((done) => {
        onHandled = done;
        const previousIncarnation = incarnation();
        void counterRef.send(crashEvent);
        // Wait for the crash, because a message sent earlier would be lost with the old incarnation.
        const sendAfterCrash = (): void => {
          if (status() === 'running' && incarnation() === previousIncarnation) setTimeout(sendAfterCrash, 1);
          else void counterRef.send(countEvent);
        };
        sendAfterCrash();
      }),
  };
};
