/**
 * The dates that an author gives a version. A version lives from its own start until the start of its first successor,
 * so every replica derives the same interval. Each version also lists its predecessors, which lets a replica prove that
 * it has missed none in between. All times are in Unix ms on the author's clock.
 *
 * `ChangeEvent.updatedAt` cannot serve this purpose. It ranks conflicting versions by their mtime, which a rename
 * preserves and a deletion does not have.
 */

export interface ChangeDate {
  /** When the version began. This also identifies it among the versions of its path. */
  readonly sinceMs: number;
  /** Set if the folder was not being watched. The change happened in this period, and `sinceMs` is an estimate. */
  readonly unwatched?: readonly [fromMs: number, toMs: number];
}

interface Succession {
  readonly sinceMs: number;
  /** The start times of the versions that were replaced. */
  readonly predecessors: readonly number[];
}

export interface Lifetime extends ChangeDate, Succession {
  /** The first of the predecessors that were replaced before they could be sent. Only their author knows them. */
  readonly firstUnsent?: Succession;
}

/** Returns the earliest time at which a change may have happened. */
export const earliestStartOf = ({ sinceMs, unwatched }: ChangeDate): number => unwatched?.[0] ?? sinceMs;

/**
 * Dates a new version. It starts after its predecessors, even if their authors' clocks were ahead.
 * @param unsent the lifetime of a predecessor that will never be sent
 */
export const createLifetime = (date: ChangeDate, predecessors: readonly number[], unsent?: Lifetime): Lifetime => ({
  ...date,
  sinceMs: Math.max(Math.floor(date.sinceMs), ...predecessors.map((sinceMs) => sinceMs + 1)),
  predecessors,
  ...(unsent && {
    firstUnsent: unsent.firstUnsent ?? { sinceMs: earliestStartOf(unsent), predecessors: unsent.predecessors },
  }),
});

/** Dates a version again that was made while the clock was far ahead. Only the bounds of its real time are known. */
export const resetLifetime = (lifetime: Lifetime, nowMs: number): Lifetime => {
  const { predecessors } = lifetime.firstUnsent ?? lifetime;
  return { sinceMs: nowMs, predecessors, unwatched: [Math.min(nowMs, Math.max(0, ...predecessors)), nowMs] };
};

// ── Wire format

const timeList = String.raw`(\d{1,15}(?:,\d{1,15})*)`;
/** Matches a marker such as `#since 30,20 unwatched 25,31 unsent 20,10`. A start time precedes its predecessors. */
const markerPattern = new RegExp(`^#since ${timeList}(?: unwatched ${timeList})?(?: unsent ${timeList})?$`);

const formatSuccession = ({ predecessors, sinceMs }: Succession): string => [sinceMs, ...predecessors].join();
const parseTimes = (text: string): readonly number[] => text.split(',').map(Number);

const parseSuccession = (text: string): Succession => {
  const [sinceMs = 0, ...predecessors] = parseTimes(text);
  return { sinceMs, predecessors };
};

export const encodeLifetimeMarkers = (lifetime: Lifetime | undefined): readonly string[] => {
  if (lifetime === undefined) return [];
  const { firstUnsent, unwatched } = lifetime;
  const unwatchedPart = unwatched === undefined ? '' : ` unwatched ${unwatched.join()}`;
  const unsentPart = firstUnsent === undefined ? '' : ` unsent ${formatSuccession(firstUnsent)}`;
  return [`#since ${formatSuccession(lifetime)}${unwatchedPart}${unsentPart}`];
};

export const parseLifetimeMarker = (markers: readonly string[]): { readonly lifetime?: Lifetime } => {
  const marker = markers.find((candidate) => candidate.startsWith('#since '));
  const [, start, unwatched, unsent] = markerPattern.exec(marker ?? '') ?? [];
  if (start === undefined) return {};
  const [fromMs, toMs] = unwatched === undefined ? [] : parseTimes(unwatched);
  return {
    lifetime: {
      ...parseSuccession(start),
      ...(fromMs !== undefined && toMs !== undefined && { unwatched: [fromMs, toMs] }),
      ...(unsent !== undefined && { firstUnsent: parseSuccession(unsent) }),
    },
  };
};
