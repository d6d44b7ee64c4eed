/** Queries the keys and dead letters of a keyed actor without activating any instance. */

import { askVerb } from '../../../bus/askVerb.ts';
import { IsochronError } from '../../../protocol/errors.ts';
import { listKeysAfterScan } from '../../../protocol/supervisor/keyListing.ts';
import { cancelAllPages, checkLaneFilter, laneRequestOptions } from '../../../protocol/supervisor/lanes.ts';
import { type ListedLetter, listAllLetters, resendOptions } from '../../../protocol/supervisor/letterBatches.ts';
import type { VerbReply, VerbRequest } from '../../../protocol/verbs.ts';
import { eventText } from '../../chart/wording.ts';
import type { BrowserBus } from '../bus.ts';
import type { ActorEvent } from '../source.ts';
import { pageSize } from './pagedList.svelte.ts';

export type KeysQuery = Omit<VerbRequest<'actor.keys'>, 'id' | 'details'>;

export interface LetterFilter {
  /** A part of the key, the event type, the reason or the error. */
  readonly search?: string;
  /** Whether to list only the dead letters of an actor's own tasks and timers. */
  readonly abandoned?: boolean;
  readonly lane?: string | undefined;
}

/** Names a keyed actor or a job. The key of a job in a lane is an encoding of its lane and its id. */
export const nameOf = ({ key, lane, id }: Pick<ListedLetter, 'key' | 'lane' | 'id'>): string =>
  lane === undefined ? key : `${id} in ${lane}`;

/** Returns an error handler that turns one error code into undefined. */
export const ignoreCode = (code: string) => (error: unknown) => {
  if (error instanceof IsochronError && error.code === code) return undefined;
  throw error;
};

const auditClientName = 'visualizer';

export class KeyedActorClient {
  readonly #bus: BrowserBus;
  readonly #node: string;
  /** The id of the supervised child that hosts the instances, such as `shop/order`. */
  readonly id: string;

  constructor(bus: BrowserBus, id: string) {
    this.#bus = bus;
    this.id = id;
    this.#node = id.slice(0, id.indexOf('/'));
  }

  get mayControl(): boolean {
    return this.#bus.role === 'operator';
  }

  async exists(key: string): Promise<boolean> {
    const reply = askVerb(this.#bus, this.#node, 'actor.snapshot', { id: this.id, key, wakes: false });
    return (await reply.catch(ignoreCode('NO_STATE'))) !== undefined;
  }

  /** @param onProgress is called while the process is still reading its records. It may throw to stop waiting. */
  find(query: KeysQuery, onProgress: (readCount: number) => void): Promise<VerbReply<'actor.keys'>> {
    return listKeysAfterScan(
      (request, options) => askVerb(this.#bus, this.#node, 'actor.keys', request, options),
      { ...query, id: this.id, details: true, work: true },
      onProgress,
    );
  }

  definition(): Promise<VerbReply<'actor.definition'>> {
    return askVerb(this.#bus, this.#node, 'actor.definition', { id: this.id });
  }

  /** Returns one page. The process cannot search its dead letters, so a filter reads all of them. */
  async letterPage(filter: LetterFilter, after: number, signal: AbortSignal) {
    const all = filter.search || filter.abandoned ? await this.allLetters(filter, signal) : undefined;
    const { total, letters } = all
      ? { total: all.length, letters: all.filter(({ number }) => number > after) }
      : await this.letters(pageSize + 1, after, filter.lane);
    const next = letters.length > pageSize ? String(letters[pageSize - 1]?.number) : undefined;
    return { total, letters: letters.slice(0, pageSize), next };
  }

  async allLetters(
    { search = '', abandoned, lane }: LetterFilter,
    signal?: AbortSignal,
  ): Promise<readonly ListedLetter[]> {
    const letters = await listAllLetters((after, limit) => {
      signal?.throwIfAborted();
      return this.letters(limit, after, lane);
    });
    const hasText = (text = ''): boolean => text.toLowerCase().includes(search.trim().toLowerCase());
    return letters.filter(
      ({ key, id, event, reason, error, isInternal }) =>
        (isInternal || !abandoned) && [key, id, eventText(event as ActorEvent), reason, error].some(hasText),
    );
  }

  async letters(limit: number, after = 0, lane?: string): Promise<VerbReply<'actor.letters'>> {
    const request = { id: this.id, after, limit, lane };
    const options = lane === undefined ? undefined : laneRequestOptions;
    return checkLaneFilter(request, await askVerb(this.#bus, this.#node, 'actor.letters', request, options));
  }

  resend(letters: Omit<VerbRequest<'actor.resend'>, 'id'>): Promise<VerbReply<'actor.resend'>> {
    const request = { id: this.id, ...letters, by: auditClientName };
    return askVerb(this.#bus, this.#node, 'actor.resend', request, resendOptions);
  }

  async cancelJob(key: string): Promise<void> {
    const request = { id: this.id, key, event: { type: 'cancel' }, by: auditClientName };
    await askVerb(this.#bus, this.#node, 'actor.send', request);
  }

  async discard(letterNumber: number): Promise<void> {
    await askVerb(this.#bus, this.#node, 'actor.discard', { id: this.id, letter: letterNumber, by: auditClientName });
  }

  laneStatus(lane: string): Promise<VerbReply<'lane.status'>> {
    return askVerb(this.#bus, this.#node, 'lane.status', { id: this.id, lane }, laneRequestOptions);
  }

  /** Counts the jobs of a lane, or only those in one state. */
  async countLaneJobs(lane: string, state?: string): Promise<number> {
    return (await this.find({ lane, state, limit: 1 }, () => {})).total;
  }

  async setLanePaused(lane: string, isPaused: boolean): Promise<undefined> {
    const request = { id: this.id, lane, by: auditClientName };
    await askVerb(this.#bus, this.#node, isPaused ? 'lane.pause' : 'lane.resume', request, laneRequestOptions);
  }

  /** Returns the number of cancelled jobs. */
  cancelLaneJobs(lane: string): Promise<number> {
    const request = { id: this.id, lane, by: auditClientName };
    return cancelAllPages((after) =>
      askVerb(this.#bus, this.#node, 'lane.cancelAll', { ...request, after }, laneRequestOptions),
    );
  }
}
