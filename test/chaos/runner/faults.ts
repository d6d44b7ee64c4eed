/** Injects and ends the faults of a plan at their scheduled times. */
import { askVerb } from '../../../bus/askVerb.ts';
import { IsochronError } from '../../../protocol/errors.ts';
import { sendSignal } from '../../../runtime/isolation/childProcess.ts';
import type { Clock } from '../../../timing/clock.ts';
import { delay } from '../../../timing/waiting.ts';
import type { EndFault } from '../../support/faults/lift.ts';
import { freeze } from '../../support/faults/processes.ts';
import { type ChaosCluster, findNodeProcess, findServerProcess, type Process } from './cluster.ts';
import { type ChaosFault, type ChaosPlan, faultEndMs } from './plan.ts';

export interface FaultEvent {
  readonly fault: ChaosFault;
  readonly phase: 'begins' | 'ends';
  /** The affected process, or the reason why the fault had no effect. */
  readonly note: string;
}

interface ActiveFault {
  readonly note: string;
  /** Ends the fault and returns the note for its end. */
  readonly lift?: () => string;
}

const requestTimeoutMs = 2_000;

export class ChaosFaults {
  readonly #cluster: ChaosCluster;
  readonly #clock: Clock;
  readonly #onEvent: (event: FaultEvent) => void;
  readonly #active = new Map<ChaosFault, () => string>();

  constructor(cluster: ChaosCluster, clock: Clock, onEvent: (event: FaultEvent) => void) {
    this.#cluster = cluster;
    this.#clock = clock;
    this.#onEvent = onEvent;
  }

  /** Resolves at the end of the plan, when all faults have ended. @throws the signal's reason */
  async play({ faults, durationMs }: ChaosPlan, signal: AbortSignal): Promise<void> {
    const startMs = this.#clock.elapsed();
    const steps = faults
      .flatMap((fault) => [
        { atMs: fault.atMs, run: () => void this.#begin(fault) },
        { atMs: faultEndMs(fault), run: () => this.#end(fault) },
      ])
      .sort((a, b) => a.atMs - b.atMs);
    try {
      for (const { atMs, run } of [...steps, { atMs: durationMs, run: () => undefined }]) {
        await delay(this.#clock, Math.max(0, startMs + atMs - this.#clock.elapsed()), signal);
        run();
      }
    } finally {
      for (const fault of this.#active.keys()) this.#end(fault);
    }
  }

  async #begin(fault: ChaosFault): Promise<void> {
    const { note, lift } = await this.#apply(fault);
    this.#onEvent({ fault, phase: 'begins', note });
    if (lift !== undefined) this.#active.set(fault, lift);
  }

  #end(fault: ChaosFault): void {
    const lift = this.#active.get(fault);
    if (lift === undefined) return;
    this.#active.delete(fault);
    this.#onEvent({ fault, phase: 'ends', note: lift() });
  }

  async #apply(fault: ChaosFault): Promise<ActiveFault> {
    const { dir, proxies } = this.#cluster;
    switch (fault.type) {
      case 'killNode':
        return kill(findNodeProcess(dir, fault.node));
      case 'killServer':
        return kill(findServerProcess(dir));
      case 'freezeNode':
        return freezeProcess(() => findNodeProcess(dir, fault.node));
      case 'freezeServer':
        return freezeProcess(() => findServerProcess(dir));
      case 'killActor':
        return this.#killActor(fault);
      case 'cut':
        return { note: '', lift: withoutNote(proxies.get(fault.node)?.cut()) };
      case 'slow':
        return { note: '', lift: withoutNote(proxies.get(fault.node)?.slow(fault.delayMs)) };
      case 'blackhole':
        return { note: '', lift: withoutNote(proxies.get(fault.node)?.hold()) };
    }
  }

  /** Kills an actor. This has no effect if another fault has made its node unreachable. */
  async #killActor({ node, actor }: Extract<ChaosFault, { readonly type: 'killActor' }>): Promise<ActiveFault> {
    const request = { id: `${node}/${actor}`, by: 'chaos' };
    try {
      await askVerb(this.#cluster.bus, node, 'supervisor.kill', request, { timeoutMs: requestTimeoutMs });
      return { note: 'done' };
    } catch (error) {
      return { note: `failed: ${error instanceof IsochronError ? error.code : String(error)}` };
    }
  }
}

const withoutNote =
  (lift: EndFault = () => {}): (() => string) =>
  () => {
    lift();
    return '';
  };

const noProcess: ActiveFault = { note: 'no such process' };

const kill = (target: Process | undefined): ActiveFault => {
  if (target === undefined || !sendSignal(target.pid, 'SIGKILL')) return noProcess;
  return { note: `pid ${target.pid}` };
};

const freezeProcess = (find: () => Process | undefined): ActiveFault => {
  const pid = find()?.pid;
  if (pid === undefined) return noProcess;
  const resume = freeze(pid);
  return {
    note: `pid ${pid}`,
    lift: () => {
      if (find()?.pid !== pid) return `pid ${pid} was replaced`;
      resume();
      return `pid ${pid} resumed`;
    },
  };
};
