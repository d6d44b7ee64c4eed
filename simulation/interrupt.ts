/**
 * The simulation's `interrupt` fault. It waits for a protocol step (a given kind of message or disk write), and injects
 * ordinary faults at exactly that point. These faults are recorded in the trace, so a replay shows when they occurred
 * and which nodes they affected.
 */
import type { SimulatedCluster } from './cluster.ts';
import type { EndFault } from './network.ts';
import { endOf, type Fault } from './scenario.ts';
import { isWriteStep, type ProtocolStep } from './steps.ts';
import type { Trace } from './trace.ts';

type InterruptFault = Extract<Fault, { readonly type: 'interrupt' }>;

/** This time is added to a message's delay, so that the receiver crashes just after handling the message. */
const crashDelayMs = 0.001;

export class Interrupt {
  readonly #fault: InterruptFault;
  readonly #cluster: SimulatedCluster;
  readonly #trace: Trace;
  readonly #startFault: (fault: Fault) => EndFault;
  /** The cleanup functions that `end` calls. */
  readonly #cleanups: EndFault[] = [];
  #occurrences = 0;

  /** @param start starts a fault immediately, and returns a function that ends it */
  constructor(fault: InterruptFault, cluster: SimulatedCluster, trace: Trace, start: (fault: Fault) => EndFault) {
    this.#fault = fault;
    this.#cluster = cluster;
    this.#trace = trace;
    this.#startFault = start;
    this.#cleanups.push(cluster.onStep((step) => step.name === fault.step && this.#onStep(step)));
  }

  readonly end: EndFault = () => {
    for (const cleanUp of this.#cleanups.splice(0)) cleanUp();
  };

  /** Handles one occurrence of the awaited step. Returns whether to drop the step's message. */
  #onStep(step: ProtocolStep): boolean {
    const { skip: occurrencesToSkip, effect, outageMs } = this.#fault;
    const occurrence = this.#occurrences++;
    if (occurrence === occurrencesToSkip) {
      if (outageMs !== undefined) this.#schedule(outageMs, this.end);
      this.#applyEffect(step);
    }
    return occurrence >= occurrencesToSkip && effect === 'lose';
  }

  #applyEffect({ name, from, to }: ProtocolStep): void {
    const { nodes } = this.#cluster;
    // If the operator sent or receives the message, the fault hits the node at the other end, because the operator
    // cannot crash.
    const sender = nodes.includes(from) ? from : to;
    const receiver = nodes.includes(to) ? to : from;
    const isWrite = isWriteStep(name);
    const crash = (node: string, disk: 'keep' | 'lose' = 'keep') => this.#injectFault({ type: 'crash', node, disk });
    const otherNodes = nodes.filter((node) => node !== sender);
    switch (this.#fault.effect) {
      case 'crash':
        crash(sender);
        break;
      case 'crashReceiver':
        if (isWrite) crash(receiver);
        else this.#afterDelivery(() => crash(receiver));
        break;
      case 'powerCut':
        for (const node of nodes) crash(node);
        break;
      case 'isolate':
        if (otherNodes.length > 0) this.#injectFault({ type: 'partition', groups: [[sender], otherNodes] });
        break;
      case 'lose':
        if (isWrite) crash(sender, 'lose');
        break;
      case 'fullDisk':
        this.#injectFault({ type: 'fullDisk', node: receiver });
        break;
    }
  }

  #injectFault(fault: WithoutTiming<Extract<Fault, { readonly type: 'crash' | 'partition' | 'fullDisk' }>>): void {
    const atMs = this.#trace.nowMs();
    const { outageMs = Number.POSITIVE_INFINITY } = this.#fault;
    const forMs = Math.max(crashDelayMs, Math.min(outageMs, endOf(this.#fault) - atMs));
    this.#cleanups.push(this.#startFault({ ...fault, atMs, forMs }));
  }

  /**
   * Calls `run` just after this step's message is delivered. Step hooks run before message listeners, so the next
   * message that the listener sees is this step's.
   */
  #afterDelivery(run: () => void): void {
    const stop = this.#cluster.listen((_message, delaysMs) => {
      stop();
      this.#schedule(Math.max(0, ...delaysMs) + crashDelayMs, run);
    });
    this.#cleanups.push(stop);
  }

  #schedule(delayMs: number, run: () => void): void {
    const { clock } = this.#cluster;
    const timer = clock.after(delayMs, run);
    this.#cleanups.push(() => clock.cancel(timer));
  }
}

type WithoutTiming<T> = T extends unknown ? Omit<T, 'atMs' | 'forMs'> : never;
