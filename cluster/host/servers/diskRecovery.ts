/**
 * Restarts a nats-server after a disk failure. After a failed write, the server stops the affected stream or all of
 * JetStream until it is restarted. It keeps routing messages, so the restart waits until the disk works again.
 */
import { rmSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import type { Clock } from '../../../timing/clock.ts';
import { Timeout } from '../../../timing/timeout.ts';
import { readDiskSpace } from '../../files/diskSpace.ts';

/** The messages of nats-server 2.9 to 2.15 for a store that has stopped. */
const writeFailurePattern = /critical write error|JetStream out of .*will be DISABLED/i;
const checkIntervalMs = 5_000;
/** With less free space, the restarted server would fail again while it catches up. */
const freeBytesMin = 8_000_000;

export class DiskRecovery {
  readonly #directory: string;
  readonly #restart: () => void;
  readonly #nextCheck: Timeout;
  #isStopped = false;

  /** @param directory the server's store directory */
  constructor(clock: Clock, directory: string, restart: () => void) {
    this.#directory = directory;
    this.#restart = restart;
    this.#nextCheck = new Timeout(clock);
  }

  onLogLine(line: string): void {
    if (!this.#isStopped && !this.#nextCheck.isPending && writeFailurePattern.test(line)) this.#scheduleCheck();
  }

  stop(): void {
    this.#isStopped = true;
    this.#nextCheck.cancel();
  }

  #scheduleCheck(): void {
    this.#nextCheck.start(checkIntervalMs, () => (this.#isWritable() ? this.#restart() : this.#scheduleCheck()));
  }

  #isWritable(): boolean {
    if (readDiskSpace(this.#directory).freeBytes < freeBytesMin) return false;
    // Free space proves nothing on a disk that is read-only, over its quota or out of inodes.
    const probe = join(this.#directory, 'write-probe');
    try {
      writeFileSync(probe, new Uint8Array(4_096));
      rmSync(probe);
      return true;
    } catch {
      // The node's own health check reports the disk, and the next check retries.
      return false;
    }
  }
}
