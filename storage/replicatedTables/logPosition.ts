/**
 * A replica's position in the log that replicates SQLite tables. Entry numbers alone are ambiguous, because the log may
 * lose its newest entries and reuse their numbers. As in Raft, each writer therefore starts a term with a unique id,
 * and a position includes the terms. Comparing two positions then shows whether one replica has everything that the
 * other has.
 */

import type { BusRandom } from '../../bus/bus.ts';
import { toHex } from '../../protocol/bytes.ts';

export interface LogPosition {
  /** The one-based number of the newest entry. */
  readonly entry: number;
  /** The newest terms, each with its first entry. */
  readonly terms: readonly (readonly [id: string, first: number])[];
}

const termsMax = 50;
const termIdBytes = 6;

/** Returns the last entry of a term, or 0 if the term is unknown. */
const lastEntryOfTerm = ({ entry, terms }: LogPosition, id: string): number => {
  const index = terms.findIndex(([termId]) => termId === id);
  const next = terms[index + 1];
  if (index < 0) return 0;
  return next === undefined ? entry : next[1] - 1;
};

/** Whether `local` has every entry that `remote` has. */
export const hasAllEntries = (local: LogPosition, remote: LogPosition): boolean =>
  // Entries from before the oldest known term are the same everywhere.
  remote.entry < (local.terms[0]?.[1] ?? 0) || remote.entry <= lastEntryOfTerm(local, remote.terms.at(-1)?.[0] ?? '');

/** Returns how many entries `local` has that `remote` lacks. */
export const countEntriesAhead = (local: LogPosition, remote: LogPosition): number =>
  local.entry -
  Math.max(0, ...local.terms.map(([id]) => Math.min(lastEntryOfTerm(local, id), lastEntryOfTerm(remote, id))));

/** Whether two different entries follow the same entry. */
export const isSibling = (first: LogPosition | undefined, second: LogPosition | undefined): boolean =>
  first !== undefined && first.entry === second?.entry && countEntriesAhead(first, second) === 1;

/** Returns the name of the most up-to-date replica, if one is ahead of `local`. */
export const findReplicaAhead = (
  local: LogPosition | undefined,
  replicas: ReadonlyMap<string, LogPosition | undefined>,
): string | undefined => {
  let newest = local;
  let newestName: string | undefined;
  for (const [name, position] of replicas)
    if (position && (newest === undefined || (!hasAllEntries(newest, position) && position.entry >= newest.entry))) {
      newest = position;
      newestName = name;
    }
  return newestName;
};

/** Returns the position after one more entry. With `random`, that entry starts a new term. */
export const nextPosition = (previous: LogPosition | undefined, random?: Pick<BusRandom, 'bytes'>): LogPosition => {
  const { entry, terms } = previous ?? { entry: 0, terms: [] };
  const next = entry + 1;
  if (random === undefined) return { entry: next, terms };
  return { entry: next, terms: [...terms, [toHex(random.bytes(termIdBytes)), next] as const].slice(-termsMax) };
};

/** Formats a position, for example as `52 9f3a01c2b4d5:1 77aa01c2b4d5:46`. */
export const formatPosition = ({ entry, terms }: LogPosition): string =>
  [entry, ...terms.map((term) => term.join(':'))].join(' ');

/** Parses a position. Returns undefined for entries from releases up to 0.2, which have none. */
export const parsePosition = (text: string | undefined): LogPosition | undefined => {
  if (text === undefined || !/^\d+( \w+:\d+)+$/.test(text)) return undefined;
  const [entry, ...terms] = text.split(' ');
  const parseTerm = (term: string) => [term.split(':')[0] ?? '', Number(term.split(':')[1])] as const;
  return { entry: Number(entry), terms: terms.map(parseTerm) };
};
