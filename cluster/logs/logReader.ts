/**
 * Reads and follows a cluster's log files, merged by time: `<dir>/logs/<node>.ndjson` and the rotated
 * `<node>.<n>.ndjson`. Files are tracked by inode, so the rest of a file is still read after rotation renames it.
 */

import { readdirSync, statSync } from 'node:fs';
import { join } from 'node:path';
import type { LogLine } from '../status/view.ts';
import { type LogFile, readLinesBetween, readLinesFrom, readLinesReversed } from './lineReader.ts';

const logLevelNames = ['debug', 'info', 'warn', 'error'] as const;

export type LogLevelName = (typeof logLevelNames)[number];

/** A line must meet all of these conditions. */
export interface LogFilter {
  /** Node and actor IDs. An empty list matches all. */
  readonly ids: readonly string[];
  readonly level: LogLevelName;
  /** The earliest time, in Unix milliseconds. */
  readonly sinceMs: number;
}

/** Reads the existing lines in a log folder, and then new lines as they are written. */
export class LogReader {
  readonly #directory: string;
  readonly #filter: LogFilter;
  /** The read position in each node's log. */
  readonly #positions = new Map<string, { readonly inode: number; readonly offset: number }>();

  constructor(directory: string, filter: LogFilter) {
    this.#directory = directory;
    this.#filter = filter;
  }

  /** Returns the last `linesMax` matching lines, oldest first. It must not be called after `next`. */
  read(linesMax: number): readonly LogLine[] {
    const lines = this.#listSelectedFiles().flatMap(([node, files]) => this.#readLastLines(node, files, linesMax));
    return linesMax === 0 ? [] : lines.sort(byTime).slice(-linesMax);
  }

  /** Yields all matching lines, oldest first. It must not be called after `next`. */
  all(): Generator<LogLine> {
    return mergeByTime(this.#listSelectedFiles().map(([node, files]) => this.#readAllLines(node, files)));
  }

  /** Returns the matching lines written since the last call, oldest first. */
  next(): readonly LogLine[] {
    return this.#listSelectedFiles()
      .flatMap(([node, files]) => this.#readNewLines(node, files))
      .sort(byTime);
  }

  /** Lists the files of the nodes that the filter selects. */
  #listSelectedFiles(): readonly (readonly [node: string, files: readonly LogFile[]])[] {
    const { ids } = this.#filter;
    const isSelected = (node: string): boolean => ids.some((id) => id === node || id.startsWith(`${node}/`));
    return [...listFiles(this.#directory)].filter(([node]) => ids.length === 0 || isSelected(node));
  }

  *#readAllLines(node: string, files: readonly LogFile[]): Generator<LogLine> {
    const { sinceMs } = this.#filter;
    let lastMs = Number.NEGATIVE_INFINITY;
    for (const [i, file] of files.toReversed().entries()) {
      const isCurrent = i === files.length - 1;
      const start = findOffsetByTime(file, sinceMs);
      if (isCurrent) this.#positions.set(node, { inode: file.inode, offset: start });
      for (const { text, end } of readLinesBetween(file.path, start, file.bytes, { isComplete: !isCurrent })) {
        if (isCurrent) this.#positions.set(node, { inode: file.inode, offset: end });
        const fields = parseFields(text);
        lastMs = parseTime(fields, lastMs);
        if (lastMs >= sinceMs && matchesFilter(fields, node, this.#filter)) yield { timeMs: lastMs, text };
      }
    }
  }

  /** Reads a node's files backwards until it has enough lines or they are too old. */
  #readLastLines(node: string, files: readonly LogFile[], linesMax: number): readonly LogLine[] {
    const newestFirst: LogLine[] = [];
    let lineTimeMs = Number.POSITIVE_INFINITY;
    for (const [rotationIndex, file] of files.entries()) {
      for (const { text, end } of readLinesReversed(file, { isComplete: rotationIndex > 0 })) {
        if (!this.#positions.has(node)) this.#positions.set(node, { inode: file.inode, offset: end });
        if (newestFirst.length >= linesMax) return newestFirst.reverse();
        const fields = parseFields(text);
        lineTimeMs = parseTime(fields, lineTimeMs);
        if (lineTimeMs < this.#filter.sinceMs) return newestFirst.reverse();
        if (matchesFilter(fields, node, this.#filter)) newestFirst.push({ timeMs: lineTimeMs, text });
      }
    }
    return newestFirst.reverse();
  }

  #readNewLines(node: string, files: readonly LogFile[]): readonly LogLine[] {
    const position = this.#positions.get(node);
    const [currentFile] = files;
    if (currentFile === undefined || (currentFile.inode === position?.inode && currentFile.bytes === position.offset))
      return [];
    const lastReadIndex = files.findIndex(({ inode }) => inode === position?.inode);
    // If the file has been removed, or the node had no log before, every line is new.
    const unreadFiles = lastReadIndex < 0 ? files : files.slice(0, lastReadIndex + 1);
    return unreadFiles.toReversed().flatMap((file) => {
      const offset = file.inode === position?.inode ? position.offset : 0;
      const { lines, end } = readLinesFrom(file, offset, { isComplete: file !== currentFile });
      this.#positions.set(node, { inode: file.inode, offset: end });
      return this.#filterLines(node, lines);
    });
  }

  #filterLines(node: string, lines: readonly string[]): readonly LogLine[] {
    let lastMs = Number.NEGATIVE_INFINITY;
    return lines.flatMap((text) => {
      const fields = parseFields(text);
      lastMs = parseTime(fields, lastMs);
      return matchesFilter(fields, node, this.#filter) ? [{ timeMs: lastMs, text }] : [];
    });
  }
}

const byTime = (a: LogLine, b: LogLine): number => a.timeMs - b.timeMs;

// ── Log files ──

const logFilePattern = /^([a-z0-9-]{1,32})(?:\.(\d+))?\.ndjson$/;

/** Lists each node's files, newest first. The result is empty if the folder does not exist. */
const listFiles = (directory: string): ReadonlyMap<string, readonly LogFile[]> => {
  const filesByNode = new Map<string, { readonly order: number; readonly file: LogFile }[]>();
  for (const name of listDirectory(directory)) {
    const [, node, order] = logFilePattern.exec(name) ?? [];
    const file = node === undefined ? undefined : statLogFile(join(directory, name));
    if (node === undefined || file === undefined) continue;
    filesByNode.set(node, [...(filesByNode.get(node) ?? []), { order: Number(order ?? 0), file }]);
  }
  return new Map(
    [...filesByNode].map(([node, files]) => [node, files.sort((a, b) => a.order - b.order).map(({ file }) => file)]),
  );
};

const listDirectory = (directory: string): readonly string[] => {
  try {
    return readdirSync(directory).sort();
  } catch {
    // The folder does not exist until the cluster has run once.
    return [];
  }
};

/** Returns undefined if rotation has removed the file in the meantime. */
const statLogFile = (path: string): LogFile | undefined => {
  const stat = statSync(path, { throwIfNoEntry: false });
  return stat?.isFile() ? { path, inode: stat.ino, bytes: stat.size } : undefined;
};

/** Returns the names of the nodes that have logs. */
export const listNodesWithLogs = (directory: string): readonly string[] => [...listFiles(directory).keys()];

// ── Parsing and filtering lines ──

type LogFields = { readonly [name in 'time' | 'level' | 'actor' | 'action' | 'unit' | 'strategy']?: unknown };

const parseFields = (text: string): LogFields | undefined => {
  try {
    const parsed: unknown = JSON.parse(text);
    return typeof parsed === 'object' && parsed !== null && !Array.isArray(parsed) ? parsed : undefined;
  } catch {
    // Not every line is JSON: a crashing process writes plain text.
    return undefined;
  }
};

/** Whether a log line was written by the actor or is about it, such as its supervisor's report of its exit. */
const isAboutActor = ({ action, actor, strategy, unit: childId }: LogFields, node: string, id: string): boolean => {
  if (id === `${node}/${String(actor)}` || id === childId) return true;
  if (actor !== 'chain' || childId !== undefined) return false;
  // The ledger actors all log under the name of their supervisor, `chain`, so the action identifies the actor.
  const names = String(action).startsWith('sync_') ? ['sync', `${String(strategy)}Sync`] : ['ledger'];
  return names.some((name) => id === `${node}/${name}`);
};

/**
 * Applies the filter. A line that is not a JSON object, such as a crash report, belongs to the node rather than to an
 * actor.
 */
const matchesFilter = (fields: LogFields | undefined, node: string, { ids, level }: LogFilter): boolean => {
  const isSelected = ids.length === 0 || ids.some((id) => id === node || isAboutActor(fields ?? {}, node, id));
  if (!isSelected || fields === undefined) return isSelected;
  const rank = logLevelNames.indexOf(fields.level as LogLevelName);
  return rank < 0 || rank >= logLevelNames.indexOf(level);
};

const parseTime = (fields: LogFields | undefined, fallbackMs: number): number =>
  typeof fields?.time === 'number' && Number.isFinite(fields.time) ? fields.time : fallbackMs;

/** The binary search stops at this range size, and the rest is scanned line by line. */
const linearScanBytes = 262_144;

/**
 * Binary-searches for an offset before which all lines are older than `sinceMs`. It may point into the middle of a
 * line.
 */
const findOffsetByTime = ({ path, bytes }: LogFile, sinceMs: number): number => {
  let low = 0;
  let high = bytes;
  while (high - low > linearScanBytes) {
    const middle = Math.floor((low + high) / 2);
    if (readFirstTimestamp(path, middle, high) < sinceMs) low = middle;
    else high = middle;
  }
  return low;
};

/** Returns the first timestamp between two offsets. */
const readFirstTimestamp = (path: string, start: number, end: number): number => {
  for (const { text } of readLinesBetween(path, start, end, { isComplete: false })) {
    const timeMs = parseTime(parseFields(text), Number.NaN);
    if (!Number.isNaN(timeMs)) return timeMs;
  }
  return Number.NaN;
};

/** Merges sequences that are each sorted by time. */
function* mergeByTime<T extends { readonly timeMs: number }>(sequences: readonly Generator<T>[]): Generator<T> {
  const cursors = sequences.flatMap((sequence) => {
    const firstResult = sequence.next();
    return firstResult.done ? [] : [{ line: firstResult.value, sequence }];
  });
  while (cursors.length > 0) {
    let earliestIndex = 0;
    for (let i = 1; i < cursors.length; i++)
      if ((cursors[i]?.line.timeMs ?? 0) < (cursors[earliestIndex]?.line.timeMs ?? 0)) earliestIndex = i;
    const cursor = cursors[earliestIndex];
    if (cursor === undefined) return;
    yield cursor.line;
    const nextResult = cursor.sequence.next();
    if (nextResult.done) cursors.splice(earliestIndex, 1);
    else cursor.line = nextResult.value;
  }
}
