/**
 * Counts the recent crashes of a process that a service manager restarts, because no supervisor of ours sees them. The
 * file `crashes.json` holds a dirty flag: a process that finds it set knows that its predecessor was not asked to stop.
 */
import { readFileSync, rmSync } from 'node:fs';
import { join } from 'node:path';
import { z } from 'zod';
import type { HealthCheck } from '../../protocol/health.ts';
import type { World } from '../../runtime/world/world.ts';
import { Timeout } from '../../timing/timeout.ts';
import { messageOf, systemCodeOf } from '../errors.ts';
import { jsonText, readableFile, writeFileAtomic } from '../files/write.ts';

/** The alert IsochronProcessRestarts has the same window and limit. */
const windowMs = 30 * 60_000;
const toleratedCrashesMax = 3;
/** Bounds the file on a machine that boots with the same time after every crash. */
const storedCrashesMax = 1_000;

const recordSchema = z.object({ isRunning: z.boolean(), crashesMs: z.array(z.number()) });

type RecordWorld = Pick<World, 'clock' | 'log' | 'metrics'>;

export class CrashRecord {
  readonly #file: string;
  readonly #world: RecordWorld;
  /** The wall clock minus the monotonic clock at the start. A board often sets its clock only later. */
  readonly #clockOffsetMs: number;
  /** The times of the starts that followed a crash. */
  readonly #crashesMs: readonly number[];
  readonly #expiry: Timeout;

  /** Records a start. The caller must be the only process that runs from this directory. */
  constructor(dir: string, world: RecordWorld) {
    const { clock, metrics } = world;
    this.#file = join(dir, 'crashes.json');
    this.#world = world;
    this.#clockOffsetMs = clock.now() - clock.elapsed();
    const { isRunning, crashesMs } = this.#read();
    const startMs = clock.now();
    this.#crashesMs = [...crashesMs, ...(isRunning ? [startMs] : [])]
      .filter((atMs) => atMs < startMs + windowMs)
      .map((atMs) => Math.min(atMs, startMs))
      .slice(-storedCrashesMax);
    this.#write(true);
    // Without a real-time clock, expired crashes would look recent again after the next boot.
    this.#expiry = new Timeout(clock);
    if (this.#recentCrashes().length > 0) this.#expiry.start(windowMs + 1_000, () => this.#write(true));
    metrics.beforeRead(() => metrics.gauge('process_crashes', this.#recentCrashes().length));
  }

  /** Records that the process was asked to stop, so that a deployment does not count as a crash. */
  onStopRequested(): void {
    this.#expiry.cancel();
    this.#write(false);
  }

  /** The check passes, because the process works between its crashes. */
  checks(subject: string): readonly HealthCheck[] {
    const { length: count } = this.#recentCrashes();
    if (count <= toleratedCrashesMax) return [];
    const warning = `${subject} keeps restarting: it crashed or was killed ${count} times in the last ${windowMs / 60_000} minutes; look for the cause in its service manager's log`;
    return [{ name: 'restarts', ready: true, warning }];
  }

  #recentCrashes(): readonly number[] {
    const nowMs = this.#clockOffsetMs + this.#world.clock.elapsed();
    return this.#crashesMs.filter((atMs) => nowMs - atMs < windowMs);
  }

  #read(): z.infer<typeof recordSchema> {
    try {
      return recordSchema.parse(JSON.parse(readFileSync(this.#file, 'utf8')));
    } catch (error) {
      if (systemCodeOf(error) !== 'ENOENT') this.#report(error);
      return { isRunning: false, crashesMs: [] };
    }
  }

  #write(isRunning: boolean): void {
    const crashesMs = this.#recentCrashes();
    try {
      if (!isRunning && crashesMs.length === 0) rmSync(this.#file, { force: true });
      else writeFileAtomic(readableFile(this.#file, jsonText({ isRunning, crashesMs })));
    } catch (error) {
      this.#report(error);
    }
  }

  /** A full disk or a damaged record must not keep the process from starting or stopping. */
  #report(error: unknown): void {
    this.#world.log.warn('crash_record_failed', { file: this.#file, reason: messageOf(error) });
  }
}
