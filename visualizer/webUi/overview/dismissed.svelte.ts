/** Restart notices that the user has dismissed. They stay hidden in this browser tab, even after a reload. */
import type { ActorRow } from '../tree/rows.ts';

const storageKey = 'isochron.dismissed';
/** The maximum number of stored keys. Old keys can be dropped because their notices expire anyway. */
const keysMax = 1_000;

export class DismissedNotices {
  #keys = $state.raw(new Set(sessionStorage.getItem(storageKey)?.split('\n')));

  readonly add = (keys: readonly string[]): void => {
    this.#keys = new Set([...this.#keys, ...keys].slice(-keysMax));
    sessionStorage.setItem(storageKey, [...this.#keys].join('\n'));
  };

  /** Removes the dismissed notices from the rows. */
  applyTo(rows: readonly ActorRow[]): readonly ActorRow[] {
    return rows.map((row) =>
      row.noticeKey !== undefined && this.#keys.has(row.noticeKey) ? { ...row, problem: undefined } : row,
    );
  }
}
