/** Benchmarks supervised Isochron actors through the public API. */

import { Instance } from '../../runtime/core/instance/instance.ts';
import { silentLog as log } from '../../runtime/observability/log/log.ts';
import { defineSupervisor } from '../../runtime/supervisor/defineSupervisor.ts';
import { actor, supervisor } from '../../runtime/supervisor/tree.ts';
import { createSystem } from '../../runtime/system/createSystem.ts';
import type { ActorRef } from '../../runtime/system/ref.ts';
import { type Contestant, type Open, paced, type Stop, timed } from './contestant.ts';
import { counter } from './counter.ts';
import { count, crash, first } from './counterMachine.ts';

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
export const openWith = async (isMetered: boolean): Promise<Contestant> => {
  const options = { tree, metered: isMetered, attributeErrors: isMetered };
  const system = await createSystem(options);
  const counterRef = system.actor(counter);
  // This system uses a silent log, because its actor crashes deliberately. It is separate because a custom log costs
  // two clock reads per message.
  const crashing = (await createSystem({ ...options, log })).actor(counter, 'crashing');
  return {
    send: (messages) => {
      for (let i = 0; i < messages; i++) void counterRef.send(count);
    },
    spawn: async (actors): Promise<Stop> => {
      const children = await Promise.all(Array.from({ length: actors }, () => system.startChild(pool)));
      return async () => void (await Promise.all(children.map(({ id }) => system.terminateChild(id))));
    },
    restart: () =>
      timed((handled) => {
        first.handled = handled;
        void crashing.send(crash);
        void crashing.send(count);
      }),
  };
};

/** Disables the check for viewers, to measure the cost of that check. */
export const openUnwatchable: Open = () => {
  Object.defineProperty(Instance.prototype, 'watched', { get: () => false });
  return openWith(false);
};

/** Runs on a real bus with a fixed message rate, to measure the overhead of a viewer. */
export const openWatched: Open = async ({ nats }) => {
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
      for (let i = 0; i < messages; i++) void counterRef.send(count);
    },
    pace: paced(() => void counterRef.send(count)),
  };
};

/** Runs an actor in its own thread or process. A subscription reports when it has handled a message. */
export const openIsolated = async (isolation: 'thread' | 'process'): Promise<Contestant> => {
  const isolated = { name: 'app', strategy: 'one_for_one', ...unlimitedRestarts } as const;
  const children = [actor(counter, { isolation, backoff })];
  const system = await createSystem({ tree: defineSupervisor({ ...isolated, children }), log });
  const counterRef: ActorRef<typeof counter.machine> = system.actor(counter);
  const incarnation = () => system.whichChildren()[0]?.incarnation;
  const status = () => system.whichChildren()[0]?.status;
  let handled = (): void => {};
  counterRef.subscribe(({ context }) => {
    if (context.count === 1) handled();
  });
  return {
    send: () => {},
    restart: () =>
      timed((done) => {
        handled = done;
        const before = incarnation();
        void counterRef.send(crash);
        // Wait for the crash, because a message sent earlier would be lost with the old incarnation.
        const sendAfterCrash = (): void => {
          if (status() === 'running' && incarnation() === before) setTimeout(sendAfterCrash, 1);
          else void counterRef.send(count);
        };
        sendAfterCrash();
      }),
  };
};
