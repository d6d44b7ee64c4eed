/** One process in virtual time, on SQLite or the simulated broker, with the faults that a scenario can ask for. */
import type { ChildDefinition } from '../../../../index.ts';
import { ChildStartError } from '../../../../runtime/core/errors.ts';
import { createSeededRandom } from '../../../../runtime/world/random.ts';
import { createDeployment, type StorageKind } from '../deployment.ts';
import { Recorder } from './recorder.ts';
import type { Fault, Settings } from './scenario.ts';
import { faultyBroker, faultySqlite } from './stores.ts';

export const createTestbed = (kind: StorageKind, { latencyMs, evicts }: Settings) => {
  const { clock, server, settle, ...deployment } = createDeployment(kind);
  let lastStamp = 0;
  /** Returns the time, with a fraction that orders what happens in the same millisecond. */
  const stamp = (): number => {
    lastStamp = Math.max(clock.elapsed(), lastStamp + 2 ** -16);
    return lastStamp;
  };
  const storage = kind === 'a broker' ? faultyBroker(server, stamp, latencyMs) : faultySqlite(clock, stamp, latencyMs);
  const recorder = new Recorder(stamp, storage);

  const start = async (children: readonly ChildDefinition[]) => {
    const options = { store: storage.store, residentBytesMax: evicts ? 1 : undefined };
    const { system, hub, kill } = await deployment.start(children, options);
    const operator = hub.connect({ cluster: 'local', node: 'operator', clock, random: createSeededRandom(1) });

    /** As in OTP, a child stays down if it is killed during this start, so the operator repeats the command. */
    const startAgain = (id: string): Promise<void> =>
      system
        .restartChild(id)
        .catch((error) => (error instanceof ChildStartError ? startAgain(id) : Promise.reject(error)));

    const injectFault = async (fault: Fault): Promise<void> => {
      const period = { startMs: stamp(), endMs: stamp() + ('forMs' in fault ? fault.forMs : 0) };
      recorder.faults.push(period);
      if ('forMs' in fault) return storage[fault.type](fault.forMs);
      const id = `one/${fault.child}`;
      const command =
        fault.type === 'kill'
          ? operator.ask('one', 'supervisor.kill', { id })
          : system.terminateChild(id).then(() => startAgain(id));
      // The supervisor refuses these commands while the child is already restarting.
      await Promise.allSettled([command]);
      period.endMs = stamp();
    };

    const stop = async (): Promise<void> => {
      await settle(system.stop());
      kill();
      storage.store?.close();
    };
    return { system, operator, injectFault, stop };
  };

  return { clock, settle, stamp, recorder, latenessMs: storage.latenessMs, start };
};
