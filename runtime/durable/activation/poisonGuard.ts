/** Decides which events of one activation may be poison messages, and runs them under a crash mark (quarantine.ts). */

import type { AnyEventObject } from 'xstate';
import type { Ownership } from '../../../storage/actorStorage.ts';
import type { DispatchResult } from '../../core/instance/dispatch.ts';
import { failed } from '../../core/messaging/envelope.ts';
import type { World } from '../../world/world.ts';
import type { ActorRecord } from './actorRecord.ts';
import type { Awaitable } from './awaitable.ts';
import type { Batch } from './batch.ts';
import { type PoisonMessageIsolator, recordedCrashesMax } from './quarantine.ts';

interface PoisonGuardOptions {
  readonly host: { name: string; world: Pick<World, 'log' | 'metrics'>; poisonIsolator: PoisonMessageIsolator };
  readonly id: string;
  readonly token: string;
  readonly ownership: Ownership;
}

export class PoisonGuard {
  /** The waits for jobs that were stored when a process died, as the events of their crash marks, by task path. */
  suspectedJobWaits: Map<string, AnyEventObject> | undefined;
  readonly #options: PoisonGuardOptions;
  /**
   * Whether this activation has completed a batch. After a crash, every event counts as a possible poison message until
   * this is true.
   */
  #hasCompletedBatch = false;
  /** The outboxes that have delivered a new event since a crash. */
  #outboxesSinceCrash: Set<string> | undefined;
  /** Releases the process-wide lock under which suspected poison messages run one at a time. */
  #releaseSuspectLock: (() => void) | undefined;

  constructor(options: PoisonGuardOptions) {
    this.#options = options;
  }

  /** An outbox repeats a poison message after every restart, so it is suspected even if another sender came first. */
  suspects({ origins = [], isRepeated = false }: Batch, isNew: readonly boolean[]): boolean {
    if (isRepeated || !this.#options.ownership.followsCrash) return isRepeated;
    if (origins.length === 0) return !this.#hasCompletedBatch;
    this.#outboxesSinceCrash ??= new Set();
    const knownCount = this.#outboxesSinceCrash.size;
    for (const [index, { from }] of origins.entries()) if (isNew[index] !== false) this.#outboxesSinceCrash.add(from);
    return this.#outboxesSinceCrash.size > knownCount || !this.#hasCompletedBatch;
  }

  onBatchCompleted(): void {
    this.#hasCompletedBatch = true;
  }

  /**
   * Commits a crash mark for a suspected poison message and then dispatches it. An event that has already hung a
   * process or killed too many is quarantined instead.
   */
  async dispatch(
    record: ActorRecord,
    event: AnyEventObject,
    id: string,
    commitMarks: () => Promise<void>,
    run: () => Awaitable<DispatchResult>,
  ): Promise<DispatchResult> {
    const { host, ownership, token } = this.#options;
    const { crashMarks, finalState } = record;
    const { crashes } = crashMarks.crashHistoryOf(event);
    const isHung = ownership.hungDispatch?.token === token && ownership.hungDispatch.eventId === id;
    if (isHung || crashes >= recordedCrashesMax) {
      crashMarks.remove(event);
      return this.reportQuarantined(record, event, isHung ? 'hung' : 'deadly');
    }
    // A finished actor runs no code and cannot crash the process, so its events need no mark.
    if (finalState === undefined) {
      const mustRunInIsolation = crashes > 0;
      if (mustRunInIsolation) this.#releaseSuspectLock ??= await host.poisonIsolator.acquireLock();
      crashMarks.add(event, mustRunInIsolation);
      await commitMarks();
    }
    try {
      return await run();
    } finally {
      crashMarks.remove(event);
    }
  }

  /**
   * Reports a quarantined poison message, which has either blocked a process (`hung`) or crashed several (`deadly`).
   */
  reportQuarantined(record: ActorRecord, event: AnyEventObject, reason: 'hung' | 'deadly'): DispatchResult {
    const { host, id } = this.#options;
    const fields = { unit: id, event: event.type, reason };
    if (reason === 'hung') host.world.log.error('event_hung', fields);
    else host.world.log.error('event_given_up', fields);
    host.world.metrics.count('events_quarantined_total', { actor: host.name, reason });
    record.recordFailure(event, reason);
    return { outcome: failed(reason) };
  }

  /** Lets the next suspect run, once this one is committed or its activation has ended. */
  releaseLock(): void {
    this.#releaseSuspectLock?.();
    this.#releaseSuspectLock = undefined;
  }
}
