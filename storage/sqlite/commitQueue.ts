/**
 * Group commit for a whole SQLite file. The writes of one event-loop turn share a transaction and its flush, and so do
 * all writes that arrive while a commit is running in the background.
 *
 * If that transaction fails, it is rolled back and each write is repeated by itself. One write that does not fit on the
 * disk therefore cannot fail another, such as a deletion that would free space.
 */
import type { Clock } from '../../timing/clock.ts';
import { atEndOfTurn } from '../../timing/waiting.ts';
import { writeAlone } from '../queuedWrites.ts';
import type { CommitQueue, QueuedWrite } from '../store.ts';
import type { Transactions } from './transactions.ts';

interface Member {
  readonly write: QueuedWrite;
  readonly resolve: () => void;
  readonly reject: (error: unknown) => void;
  readonly commitListeners: (() => void)[];
  readonly rollbackListeners: (() => void)[];
}

const join = ({ write, commitListeners, rollbackListeners }: Member): void =>
  write({
    afterCommit: (listener) => void commitListeners.push(listener),
    afterRollback: (listener) => void rollbackListeners.push(listener),
  });

/** Returns whether the write has succeeded. */
const settle = ({ resolve, reject }: Member, finish: () => void): boolean => {
  try {
    finish();
    resolve();
    return true;
  } catch (error) {
    reject(error);
    return false;
  }
};

const callAll = (listeners: readonly (() => void)[]): void => {
  for (const listener of listeners) listener();
};

const acknowledge = (members: readonly Member[]): void => {
  for (const member of members) settle(member, () => callAll(member.commitListeners));
};

/** Returns whether all writes have succeeded. */
const writeSeparately = (members: readonly Member[]): boolean =>
  members.map((member) => settle(member, () => writeAlone(member.write))).every(Boolean);

export class SqliteCommitQueue implements CommitQueue {
  runningCommit: Promise<void> | undefined;
  readonly #transactions: Transactions;
  readonly #clock: Clock;
  readonly #onFailure: (error: unknown) => void;
  #waiting: Member[] = [];
  #lastWrite: Promise<void> | undefined;

  /** @param onFailure receives the error of a shared transaction if no caller learns of one */
  constructor(transactions: Transactions, clock: Clock, onFailure: (error: unknown) => void) {
    this.#onFailure = onFailure;
    this.#transactions = transactions;
    this.#clock = clock;
  }

  get isDiskSlow(): boolean {
    return this.#transactions.isDiskSlow;
  }

  get queuedWrites(): Promise<void> | undefined {
    // The write's own caller receives its error.
    return this.#waiting.length === 0 ? this.runningCommit : this.#lastWrite?.catch(() => undefined);
  }

  add(write: QueuedWrite): Promise<void> {
    this.#lastWrite = new Promise((resolve, reject) => {
      this.#waiting.push({ write, resolve, reject, commitListeners: [], rollbackListeners: [] });
    });
    if (this.#waiting.length === 1 && this.runningCommit === undefined) this.#commitAtEndOfTurn();
    return this.#lastWrite;
  }

  /** Commits the waiting writes before the store closes. */
  drain(): void {
    writeSeparately(this.#waiting.splice(0));
  }

  /** The readers that have waited for the previous commit run first, so a busy writer cannot starve them. */
  #commitAtEndOfTurn(): void {
    atEndOfTurn(this.#clock, () => this.#commit());
  }

  #commit(): void {
    const members = this.#waiting;
    if (members.length === 0 || this.runningCommit !== undefined) return;
    this.#waiting = [];
    let running: Promise<void> | undefined;
    try {
      running = this.#transactions.writeTogether(() => members.forEach(join));
    } catch (error) {
      this.#repeatSeparately(members, error);
      return;
    }
    if (running === undefined) acknowledge(members);
    else
      this.runningCommit = running.then(
        () => this.#finish(() => acknowledge(members)),
        (error: unknown) => this.#finish(() => this.#repeatSeparately(members, error)),
      );
  }

  #repeatSeparately(members: readonly Member[], error: unknown): void {
    for (const { rollbackListeners } of members) callAll(rollbackListeners);
    if (writeSeparately(members)) this.#onFailure(error);
  }

  #finish(settleAll: () => void): void {
    settleAll();
    this.runningCommit = undefined;
    if (this.#waiting.length > 0) this.#commitAtEndOfTurn();
  }
}
