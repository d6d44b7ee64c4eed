/** Decides what one path held at a past time. Every kind of restore relies on this one decision. */

import { type ChangeEvent, type FileMetadata, startOf } from '../../messages/change.ts';
import { earliestStartOf } from '../../messages/lifetime.ts';
import { addVersion, conflictingVersionsOf, type Versions } from '../../messages/versions.ts';
import { paginate } from '../pagination.ts';
import type { Replica } from '../replica.ts';
import { type GapCause, proofFrom } from './gaps.ts';
import type { VersionHistory } from './history.ts';
import type { PastVersion } from './timeline.ts';

export interface PastState {
  /** Undefined if nothing was at the path, or if that is unknown. */
  readonly file?: FileMetadata | undefined;
  /** Set if the state is not certain. */
  readonly gap?: GapCause | undefined;
  /** Whether the path may have held a file of which nothing is known. */
  readonly isUnknown?: boolean;
}

const unlessDeleted = ({ file }: ChangeEvent): FileMetadata | undefined => (file.kind === 'deleted' ? undefined : file);

export const pastStateOf = (
  history: VersionHistory,
  path: string,
  currentVersions: readonly ChangeEvent[],
  atMs: number,
): PastState => {
  const { timeline } = history;
  // Most paths have not changed since, and need no query.
  const hasChanged = currentVersions.length === 0 || currentVersions.some((version) => startOf(version) >= atMs);
  const replaced = hasChanged ? timeline.aliveAt(path, atMs) : [];
  const alive = [
    ...currentVersions.filter((version) => startOf(version) < atMs),
    ...replaced.map(({ version }) => version),
  ];
  const later = [
    ...(hasChanged ? timeline.startedSince(path, atMs) : []),
    ...currentVersions.filter((version) => startOf(version) >= atMs),
  ];
  later.sort((a, b) => startOf(a) - startOf(b));
  const winner = winnerOf(alive);
  const state: PastState =
    winner === undefined
      ? stateWithoutVersion(history, path, later[0], atMs)
      : { file: unlessDeleted(winner), gap: gapOf(alive, replaced, atMs) };
  const gap = state.gap ?? findConcurrentGap(alive, later, atMs, (sinceMs) => timeline.has(path, sinceMs));
  return { ...state, gap, ...(gap === 'missing' && state.file === undefined && { isUnknown: true }) };
};

/** Looks for evidence in later versions that another replica had changed the path concurrently by this time. */
const findConcurrentGap = (
  alive: readonly ChangeEvent[],
  later: readonly ChangeEvent[],
  atMs: number,
  isKnown: (sinceMs: number) => boolean,
): GapCause | undefined => {
  for (const { lifetime, region } of later) {
    if (lifetime === undefined) continue;
    if (earliestStartOf(lifetime) < atMs) return 'unwatched';
    if (lifetime.predecessors.every(isKnown)) continue;
    const { firstUnsent } = lifetime;
    const ancestors = [...lifetime.predecessors, ...(firstUnsent?.predecessors ?? [])];
    // An author's versions follow each other, so an unknown one does not matter if a newer one was already alive.
    const authorSinceMs = Math.max(0, ...alive.filter((version) => version.region === region).map(startOf));
    const unknownStarts = [...ancestors.filter((sinceMs) => !isKnown(sinceMs)), firstUnsent?.sinceMs ?? atMs];
    if (unknownStarts.some((sinceMs) => sinceMs > authorSinceMs && sinceMs < atMs)) return 'missing';
  }
  return undefined;
};

/** Chooses among concurrent versions as a replica would that had received all of them. */
const winnerOf = (alive: readonly ChangeEvent[]): ChangeEvent | undefined => {
  const versions = alive.reduce<Versions | undefined>(addVersion, undefined);
  return versions && (conflictingVersionsOf(versions).find(unlessDeleted) ?? versions[0]);
};

const gapOf = (alive: readonly ChangeEvent[], replaced: readonly PastVersion[], atMs: number): GapCause | undefined => {
  const unproven = replaced.find(({ proof }) => proof.untilMs < atMs);
  if (unproven !== undefined) return unproven.proof.gap;
  return alive.some(({ lifetime }) => atMs < (lifetime?.unwatched?.[1] ?? 0)) ? 'unwatched' : undefined;
};

/** No known lifetime contains the time, so either the path did not exist yet, or its version is missing. */
const stateWithoutVersion = (
  history: VersionHistory,
  path: string,
  oldest: ChangeEvent | undefined,
  atMs: number,
): PastState => {
  const earlier = history.timeline.lastBefore(path, atMs);
  if (earlier !== undefined) return { file: unlessDeleted(earlier), gap: 'missing' };
  const proof = oldest && proofFrom(oldest, () => false);
  if (proof !== undefined && atMs <= proof.untilMs) return {};
  const gap = proof?.gap ?? 'undated';
  if (gap === 'unwatched') return { gap };
  // Earlier releases recorded only when a version ended, so its mtime is the only evidence of its start.
  const file = history.firstUndatedAfter(path, atMs);
  if (file !== undefined) return file.modifiedMs <= atMs ? { file, gap } : { gap };
  if (gap === 'undated' && oldest?.type === 'METADATA') return { file: oldest.file, gap };
  return { gap, isUnknown: oldest?.type !== 'CREATE' && oldest?.file.kind !== 'deleted' };
};

/** Returns when the folder's history begins, if that is not before `atMs`. */
export const findLaterHistoryStart = ({ history, records }: Replica, atMs: number): number | undefined => {
  let startMs = history.timeline.startMs;
  for (const page of paginate((after, limit) => records.filesBelow('', after, limit))) {
    if (startMs < atMs) return undefined;
    startMs = Math.min(startMs, ...page.map(({ versions: [winner] }) => startOf(winner)));
  }
  return startMs < atMs || !Number.isFinite(startMs) ? undefined : startMs;
};
