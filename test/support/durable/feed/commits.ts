/**
 * Everything that a store has ever committed for the orders, observed below the runtime. The number of commits so far
 * serves as the time: a *moment* is such a count.
 */
import type { ActorChange } from '../../../../index.ts';
import { anyDefinition } from '../../../../runtime/core/definition/define.ts';
import { findBlockingFinding } from '../../../../runtime/core/evolution/findings.ts';
import { matchRecord, storedView } from '../../../../runtime/durable/keyed/queries/storedActor.ts';
import { decodeRecord } from '../../../../runtime/durable/record.ts';
import { isPageToken } from '../../../../storage/tokens.ts';
import type { Order } from './application.ts';

export const absent = 'deleted';

type Shown = Pick<Extract<ActorChange<Order['machine']>, { view: object }>['view'], 'status' | 'version'> & {
  readonly value: unknown;
  readonly context: unknown;
};

export const describeView = (key: string, view: Shown | undefined): string =>
  view === undefined ? absent : JSON.stringify([key, view.status, view.value, view.context, view.version]);
export const describeUnreadable = (key: string): string => `${key} is unreadable`;

interface Commit {
  readonly moment: number;
  readonly data: Uint8Array | undefined;
  /** The last description, and the release that it is valid for. */
  cache?: readonly [Order, string];
}

const describeRecord = (release: Order, token: string, data: Uint8Array): string => {
  const [definition, record] = [anyDefinition(release), decodeRecord(data)];
  const match = matchRecord(definition, token, record);
  if (findBlockingFinding(match.findings) !== undefined) return describeUnreadable(record.key);
  return describeView(record.key, storedView(definition, token, record, match));
};

export class Commits {
  now = 0;
  readonly #byToken = new Map<string, Commit[]>();

  get tokens(): Iterable<string> {
    return this.#byToken.keys();
  }

  add(token: string, data: Uint8Array | undefined): void {
    const moment = this.tick();
    if (isPageToken(token)) return;
    const commits = this.#byToken.get(token) ?? [{ moment: 0, data: undefined }];
    commits.push({ moment, data: data && Uint8Array.from(data) });
    this.#byToken.set(token, commits);
  }

  /** Returns a new moment, for something other than a commit. */
  tick(): number {
    return ++this.now;
  }

  /** Takes over the contents of a store that an operator has changed. */
  replaceAll(records: ReadonlyMap<string, Uint8Array>): void {
    for (const token of new Set([...this.tokens, ...records.keys()])) this.add(token, records.get(token));
  }

  hasChangedSince(token: string, moment: number): boolean {
    return (this.#byToken.get(token)?.at(-1)?.moment ?? 0) > moment;
  }

  /** Returns the last moment at which the actor had this state. That is infinite for its current state, and -1 for none. */
  lastMomentOf(release: Order, token: string, state: string): number {
    const commits = this.#byToken.get(token) ?? [{ moment: 0, data: undefined }];
    const index = commits.findLastIndex((commit) => this.#describe(release, token, commit) === state);
    return index < 0 ? -1 : (commits[index + 1]?.moment ?? Number.POSITIVE_INFINITY) - 1;
  }

  currentState(release: Order, token: string): string {
    const commit = this.#byToken.get(token)?.at(-1);
    return commit === undefined ? absent : this.#describe(release, token, commit);
  }

  #describe(release: Order, token: string, commit: Commit): string {
    if (commit.data === undefined) return absent;
    if (commit.cache?.[0] !== release) commit.cache = [release, describeRecord(release, token, commit.data)];
    return commit.cache[1];
  }
}
