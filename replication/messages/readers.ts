/**
 * Who may read a synced file or directory. Owners and groups differ between machines, so only this class is replicated
 * and not the mode. Concurrent versions never conflict over it, because the narrowest class wins.
 */

/**
 * The classes, narrowest first. `notPrivate` is all that release 0.10 reports when a file stops being private: its
 * group or everybody may read it. A version without a class keeps the existing permissions, and ranks last.
 */
const readerClasses = ['owner', 'group', 'notPrivate', 'everybody', undefined] as const;
export type Readers = NonNullable<(typeof readerClasses)[number]>;

export const isNarrower = (left: Readers | undefined, right: Readers | undefined): boolean =>
  readerClasses.indexOf(left) < readerClasses.indexOf(right);

/** Returns the file with the narrowest of its own class and these limits. */
export const limitReaders = <File extends { readonly readers?: Readers }>(
  file: File,
  ...limits: readonly (Readers | undefined)[]
): File => {
  const readers = limits.reduce((left, right) => (isNarrower(right, left) ? right : left), file.readers);
  return readers === file.readers ? file : { ...file, readers };
};

/**
 * The markers on the wire. Release 0.10 reads only the first of each list, so it makes a group's file private instead
 * of public. A list comes before the shorter one that it contains.
 */
const markersByClass = new Map<Readers, readonly string[]>([
  ['group', ['#private', '#group']],
  ['owner', ['#private']],
  ['everybody', ['#everybody', '#others']],
  ['notPrivate', ['#everybody']],
]);

export const encodeReadersMarkers = (readers: Readers | undefined): readonly string[] =>
  (readers && markersByClass.get(readers)) ?? [];

export const parseReadersMarkers = (markers: readonly string[]): { readonly readers?: Readers } => {
  for (const [readers, expected] of markersByClass)
    if (expected.every((marker) => markers.includes(marker))) return { readers };
  return {};
};
