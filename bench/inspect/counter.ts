/** The counter that both inspectors are measured with. */
import type { AnyActor } from 'xstate';
import { type BenchSubject, createPacedSender } from '../actors/contestant.ts';
import { countEvent, counterMachine } from '../actors/counterMachine.ts';

/** Creates a counter actor with an inspector. It is measured only at a fixed event rate, to avoid overload. */
export const inspectedCounter = (create: (machine: typeof counterMachine) => AnyActor): BenchSubject => {
  const actor = create(counterMachine).start();
  const send = () => actor.send(countEvent);
  return { send, pace: createPacedSender(send) };
};
