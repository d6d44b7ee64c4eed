/** Helpers for range queries over the paths in a replica's database. */

/** SQLite returns all rows for a negative `LIMIT`. */
export const noLimit = -1;

const pageSize = 1_000;

/**
 * Pages through rows in path order (keyset pagination). Each page is read only after the previous one has been
 * consumed.
 */
export function* paginate<T extends { readonly path: string }>(
  readPage: (afterPath: string, limit: number) => readonly T[],
  limit = pageSize,
): Iterable<readonly T[]> {
  for (let afterPath = ''; ; ) {
    const page = readPage(afterPath, limit);
    const lastRow = page.at(-1);
    if (lastRow === undefined) return;
    yield page;
    afterPath = lastRow.path;
  }
}

/** Returns the exclusive string bounds of all paths below a directory. In sort order, `0` directly follows `/`. */
export const pathRangeOf = (folder: string): readonly [string, string] =>
  folder === '' ? ['', '\u{10ffff}'] : [`${folder}/`, `${folder}0`];
