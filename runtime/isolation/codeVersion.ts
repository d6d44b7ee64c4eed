/**
 * Tracks which version of its files each thread or process (the guest) of a definition has loaded. A guest loads them when
 * it starts, which may be days after the application did, and after a build has replaced them.
 */
import { findRecord } from '../base/definitionOrigins.ts';
import { readUptimeMs } from '../clock/realTimers.ts';
import type { AnyDefinition } from '../core/definition/define.ts';
import { hungAfterMsDefault } from '../watchdog/activityBoard.ts';
import type { GuestSpec, LoadedCode } from './messages.ts';

/** A module may take this many times as long to load as it did the first time, because the machine may be busy. */
const loadSlowdownMax = 10;
/** The time that the first load is assumed to need. It is generous, because a module may await a download. */
const firstLoadMs = 30_000;
const loadTimeoutMinMs = 10_000;

/** What the first guest of each definition has loaded. */
const firstLoads = new WeakMap<object, LoadedCode>();

/** Copies of a definition share its record. */
const keyOf = (definition: AnyDefinition): object => findRecord(definition) ?? definition;

/** Returns what the next guest must know about earlier ones. */
export const planLoad = (definition: AnyDefinition, hungAfterMs: number): GuestSpec['load'] => {
  const firstLoad = firstLoads.get(keyOf(definition));
  const blockedMs = Number.isFinite(hungAfterMs) ? hungAfterMs : hungAfterMsDefault;
  return {
    paths: firstLoad?.files.map(({ path }) => path),
    timeoutMs: loadTimeoutMinMs + blockedMs + loadSlowdownMax * (firstLoad?.loadMs ?? firstLoadMs),
  };
};

/** Returns a file that two guests have loaded with different content. */
export const findDifferentFile = (a: LoadedCode | undefined, b: LoadedCode | undefined): string | undefined => {
  const checksums = new Map(a?.files.map(({ path, checksum }) => [path, checksum]));
  return b?.files.find(({ path, checksum }) => checksums.has(path) && checksums.get(path) !== checksum)?.path;
};

/** Records a guest's load, and returns a file that has changed since the application loaded it. */
export const recordLoad = (definition: AnyDefinition, code: LoadedCode, nowMs: number): string | undefined => {
  const firstLoad = firstLoads.get(keyOf(definition));
  if (firstLoad !== undefined) return findDifferentFile(firstLoad, code);
  firstLoads.set(keyOf(definition), code);
  // The application's own files have no checksums, which would slow down every import. The definition's age is monotonic,
  // so a clock that has been corrected since then does not make old files look new.
  const ageMs = readUptimeMs() - (findRecord(definition)?.uptimeMs ?? 0);
  return code.files.find(({ modifiedAtMs }) => modifiedAtMs > nowMs - ageMs && modifiedAtMs <= nowMs)?.path;
};
