/** The counter that both inspectors are measured with. */
import type { AnyActor } from 'xstate';
import { type BenchSubject, createPacedSender } from '../actors/contestant.ts';
import { countEvent, counterMachine } from '../actors/counterMachine.ts';

/** An inspected counter, which is measured only at a steady event rate that its viewer can sustain. */
export const inspectedCounter = (create: (machine: typeof counterMachine) => AnyActor): BenchSubject => {
  const actor = create(counterMachine).start();
  const send = () => actor.send(countEvent);
  return { send, pace: createPacedSender(send) };
};
