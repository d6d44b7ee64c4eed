/**
 * Intercepts the messages and disk writes of a simulated cluster. Each message first passes the step hooks, which may
 * drop it. If its sender is Byzantine, it may then be altered. Finally, the listeners learn when it will be delivered.
 * A step is one message or one disk write, named after its kind, such as `election.heartbeat`.
 */
import type { InTransit } from '../bus/memory.ts';
import type { EndFault } from './network.ts';
import { MessageSteps, type ProtocolStep, toWriteStep } from './steps.ts';
import type { ByzantineNode } from './traitor.ts';

/** A listener that receives each message and the delay of each delivered copy. A lost message has no delays. */
export type MessageListener = (message: InTransit, delaysMs: readonly number[]) => void;

/** A hook that is called at each protocol step. It returns true to drop the message. */
export type StepHook = (step: ProtocolStep) => boolean;

export class Interceptor {
  readonly #byzantineNodes = new Map<string, ByzantineNode>();
  readonly #messageListeners = new Set<MessageListener>();
  readonly #stepHooks = new Set<StepHook>();
  readonly #messageSteps = new MessageSteps();

  addByzantineNode(name: string, byzantineNode: ByzantineNode): EndFault {
    this.#byzantineNodes.set(name, byzantineNode);
    return () => {
      // An overlapping fault on the same node may have replaced this entry, and must stay active.
      if (this.#byzantineNodes.get(name) === byzantineNode) this.#byzantineNodes.delete(name);
      byzantineNode.stop();
    };
  }

  addMessageListener(listener: MessageListener): EndFault {
    this.#messageListeners.add(listener);
    return () => void this.#messageListeners.delete(listener);
  }

  addStepHook(hook: StepHook): EndFault {
    this.#stepHooks.add(hook);
    return () => void this.#stepHooks.delete(hook);
  }

  /** Returns the payload to deliver, or undefined if the message is dropped. */
  interceptMessage(message: InTransit): Uint8Array | undefined {
    if (this.#stepHooks.size > 0 && this.#runStepHooks(this.#messageSteps.classify(message))) return undefined;
    const byzantineNode = this.#byzantineNodes.get(message.from);
    return byzantineNode === undefined ? message.data : byzantineNode.alter(message);
  }

  interceptWrite(node: string, keys: readonly string[]): void {
    if (this.#stepHooks.size > 0) this.#runStepHooks(toWriteStep(node, keys));
  }

  notifyListeners(message: InTransit, delaysMs: readonly number[]): void {
    if (delaysMs.length > 0) this.#byzantineNodes.get(message.to)?.capture(message);
    for (const listener of this.#messageListeners) listener(message, delaysMs);
  }

  /** Runs every step hook, and returns whether any of them drops the message. */
  #runStepHooks(step: ProtocolStep): boolean {
    return [...this.#stepHooks].map((hook) => hook(step)).includes(true);
  }
}
