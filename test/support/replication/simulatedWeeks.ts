/**
 * A simulation of weeks in which one user alternates between computers that are never on together. Files have realistic
 * sizes, links are slow and break, the cleanup runs, and some servers are too small for the whole history.
 *
 * Every version reaches the server, so a gap excuses nothing. A version must be restorable on every computer if it was
 * replaced in the last day, or if it saw a full hour or was deleted in the last 30 days. Only an eviction that `status`
 * reports may shorten that.
 */
import { createCipheriv } from 'node:crypto';
import { existsSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { partBytes, pieceBytes } from '../../../replication/messages/content.ts';
import { previewExternalRestore } from '../../../replication/process/restoreOutside.ts';
import type { FolderContext } from '../../../replication/replica/context.ts';
import { OldContentReader } from '../../../replication/replica/history/oldContent.ts';
import { buildPointInTimeView } from '../../../replication/replica/history/rewinding.ts';
import { buildReplicaStatus } from '../../../replication/replica/status.ts';
import { Yielder } from '../../../replication/replica/yielder.ts';
import { watchThreadPool } from '../threadPool.ts';
import { minuteMs, SimulatedGroup, type SimulatedReplica } from './simulatedGroup.ts';
import { ObjectStream, SimulatedBlobStore } from './simulatedObjects.ts';
import { SimulatedWire, type WireSettings } from './simulatedWire.ts';

const hourMs = 60 * minuteMs;
const dayMs = 24 * hourMs;
/** Covers the clock errors, and the time that a check takes. */
const marginMs = 10_000;
const sessionCount = 7;
const { signal } = new AbortController();

const fastLink: WireSettings = { kbit: 100_000 };
const links: readonly WireSettings[] = [
  fastLink,
  { kbit: 2_000 },
  { kbit: 384 },
  { kbit: 64 },
  { kbit: 32 },
  { kbit: 256, breaksAfterBytes: 300_000 },
  { kbit: 64, uploadMsMax: 9_000 },
];

interface Version {
  readonly path: string;
  readonly content: Buffer;
  readonly sinceMs: number;
  untilMs: number;
  wasDeleted: boolean;
}

const hourOf = (atMs: number): number => Math.floor(atMs / hourMs);

class WeeksSimulation {
  readonly counts = { restored: 0, notFound: 0, evicted: 0, breaks: 0, thinned: 0, abandoned: 0 };
  readonly group: SimulatedGroup;
  readonly #objects = new ObjectStream();
  readonly #sizes: Readonly<Record<string, number>>;
  readonly #versions: Version[] = [];
  readonly #current = new Map<string, Version>();
  /** The connection of the computer that is on. */
  #wire: SimulatedWire;
  /** The traffic that abandoned uploads may still cause, because their parts are read once to be deleted. */
  #abandonedBytes = 0;

  constructor(seed: number) {
    this.group = new SimulatedGroup({
      seed,
      strategy: 'lww',
      shareKey: seed % 3 === 0 ? '07'.repeat(32) : undefined,
      clockErrorMs: 500,
      rescanMinMs: 10 * minuteMs,
      collectIntervalMs: hourMs,
      inactiveAfterMs: 30 * dayMs,
      connect: (link, isUp) => new SimulatedBlobStore(this.#objects, this.#wire, isUp).attachTo(link),
    });
    this.#objects.now = () => this.group.clock.now();
    this.group.hasRandomCrashes = false;
    this.group.server.isReliable = true;
    this.#wire = new SimulatedWire(this.group.clock, fastLink);
    const largestBytes = seed % 25 === 0 ? pieceBytes + 300_000 : 600_000;
    this.#sizes = { 'notes.txt': 900, 'report.odt': 60_000, 'photo.jpg': largestBytes };
    // The current files fit, together with the replacement of the largest one.
    if (seed % 4 === 0) this.#objects.bytesMax = 2 * largestBytes + 400_000;
  }

  async run(): Promise<void> {
    const { group } = this;
    for (let count = 0; count < 2; count++) await this.#session(undefined, fastLink, async () => {});
    for (let count = 0; count < sessionCount; count++) {
      await group.clock.advance(group.pick([hourMs, dayMs, 4 * dayMs, 12 * dayMs]) + group.below(hourMs));
      await this.#session(group.pick(group.replicas), group.pick(links), async (replica) => {
        for (let edits = 1 + group.below(4); edits > 0; edits--) await this.#edit(replica);
      });
      if (Number.isFinite(this.#objects.bytesMax) && group.below(3) === 0) await this.#abandonUpload();
    }
    await this.#cleanUp(2);
    for (const replica of [group.pick(group.replicas), undefined])
      await this.#session(replica, fastLink, (running) => this.#checkHistory(running));
    await group.clock.advance(31 * dayMs);
    await this.#cleanUp(3);
    const currentBytes = [...this.#current.values()].reduce((sum, { content }) => sum + content.length, 0);
    // A part whose acknowledgement was lost stays as long as its blob does.
    if (this.#objects.bytes > currentBytes + 10_000 + Math.min(1, this.counts.breaks) * 2 * partBytes)
      group.violations.push(`the server still stores ${this.#objects.bytes} bytes for files of ${currentBytes} bytes`);
  }

  /** A computer is switched off just as a file that is too large has filled the server. The user deletes the file. */
  async #abandonUpload(): Promise<void> {
    const { group } = this;
    const replica = group.pick(group.replicas);
    const film = join(replica.folder, 'film.mkv');
    await this.#session(replica, fastLink, async () => {
      writeFileSync(film, this.#randomBytes(this.#objects.bytesMax + 1));
      replica.notify('film.mkv');
      await group.finish(
        new Promise((resolve) => {
          this.#objects.onFull = () => resolve(replica.stop());
        }),
      );
    });
    this.#objects.onFull = undefined;
    this.counts.abandoned++;
    // On a breaking link, deleting a part takes two attempts, each of which begins with a refused write.
    this.#abandonedBytes += 3 * this.#objects.bytesMax;
    rmSync(film);
  }

  async #cleanUp(rounds: number): Promise<void> {
    for (let round = 0; round < rounds; round++)
      for (const replica of this.group.replicas) await this.#session(replica, fastLink, async () => {});
  }

  /** Switches one computer on, or adds a new one, and switches it off after the work. */
  async #session(
    known: SimulatedReplica | undefined,
    link: WireSettings,
    work: (replica: SimulatedReplica) => Promise<void>,
  ): Promise<void> {
    const { group } = this;
    this.#wire = new SimulatedWire(group.clock, link);
    await (known?.start() ?? group.add());
    const replica = known ?? (group.replicas.at(-1) as SimulatedReplica);
    await this.#settle(replica);
    for (const path of Object.keys(this.#sizes)) {
      const file = join(replica.folder, path);
      const expected = this.#current.get(path)?.content;
      const isRight = existsSync(file) ? expected?.equals(readFileSync(file)) : expected === undefined;
      if (!isRight) group.violations.push(`${replica.name} does not have the current ${path}`);
    }
    await work(replica);
    // The next two polls run the cleanup and publish its plan.
    await group.clock.advance(minuteMs + marginMs);
    await group.finish(replica.stop());
    this.counts.breaks += this.#wire.breaks;
    if (this.#wire.falseAlarms > 0) group.violations.push(`a working link of ${link.kbit} kbit/s was dropped`);
    await group.clock.advance(10 * minuteMs);
  }

  async #settle(replica: SimulatedReplica): Promise<void> {
    const { clock } = this.group;
    const deadlineMs = clock.now() + hourMs;
    do {
      await this.#advanceBetweenWrites(5_000);
      const failures = [...(replica.context?.failures.values() ?? [])].join();
      if (clock.now() > deadlineMs || failures.includes('is full'))
        throw new Error(`${replica.name} does not sync on ${JSON.stringify(this.#wire.settings)}: ${failures}`);
    } while (!replica.isIdle);
  }

  /**
   * Advances the clock from timer to timer, and stops it while a download is written. Large writes run in the thread
   * pool, and minutes of virtual time would otherwise pass in each real millisecond that they take.
   */
  async #advanceBetweenWrites(durationMs: number): Promise<void> {
    const { clock } = this.group;
    const threadPool = watchThreadPool();
    try {
      for (let remainingMs = durationMs; remainingMs > 0; ) {
        await threadPool.idle();
        const stepMs = Math.min(remainingMs, clock.untilNext() ?? remainingMs);
        await clock.advance(stepMs);
        remainingMs -= stepMs;
      }
      await threadPool.idle();
    } finally {
      threadPool.stop();
    }
  }

  #randomBytes(length: number): Buffer {
    return createCipheriv('aes-128-ctr', this.group.random.bytes(16), Buffer.alloc(16)).update(Buffer.alloc(length));
  }

  async #edit(replica: SimulatedReplica): Promise<void> {
    const { group } = this;
    const [path, size] = group.pick(Object.entries(this.#sizes));
    const previous = this.#current.get(path);
    const action = previous === undefined ? 'write' : group.pick(['write', 'write', 'patch', 'revert', 'delete']);
    let content = this.#randomBytes(size);
    if (action === 'patch') previous?.content.copy(content, 100, 100);
    if (action === 'revert') content = group.pick(this.#versions.filter((version) => version.path === path)).content;
    if (content === previous?.content) return;
    const sinceMs = group.clock.now();
    if (previous !== undefined) Object.assign(previous, { untilMs: sinceMs, wasDeleted: action === 'delete' });
    if (action === 'delete') {
      rmSync(join(replica.folder, path));
      this.#current.delete(path);
    } else {
      writeFileSync(join(replica.folder, path), content);
      const version = { path, content, sinceMs, untilMs: Number.POSITIVE_INFINITY, wasDeleted: false };
      this.#versions.push(version);
      this.#current.set(path, version);
    }
    const { breaks, bytes } = this.#wire;
    const { eviction } = replica.context as FolderContext;
    const earlierEvictions = eviction.count;
    replica.notify(path);
    await this.#settle(replica);
    const sentBytes = this.#wire.bytes - bytes;
    // A broken connection loses one part. A full server refuses all parts in flight, which are few on a slow link.
    const refusedParts = (eviction.count - earlierEvictions) * (this.#wire.settings.kbit < 500 ? 1 : 8);
    const excessBytes = sentBytes - 1.1 * size - (2 + this.#wire.breaks - breaks + refusedParts) * partBytes;
    if (excessBytes > this.#abandonedBytes)
      group.violations.push(`${path} cost ${sentBytes} bytes on ${JSON.stringify(this.#wire.settings)}`);
    else this.#abandonedBytes -= Math.max(0, excessBytes);
    await group.clock.advance(marginMs);
  }

  #isPromised(version: Version): boolean {
    const { path, sinceMs, untilMs, wasDeleted } = version;
    const ageMs = this.group.clock.now() + marginMs - untilMs;
    const isEarlierDeletion = (other: Version): boolean =>
      other.path === path && other.wasDeleted && other.untilMs < untilMs && other.untilMs > untilMs - hourMs - marginMs;
    const survivesThinning =
      hourOf(sinceMs + marginMs) < hourOf(untilMs - marginMs) ||
      (wasDeleted && !this.#versions.some(isEarlierDeletion));
    return ageMs < (survivesThinning ? 30 * dayMs : dayMs);
  }

  async #checkHistory(replica: SimulatedReplica): Promise<void> {
    const { group } = this;
    const context = replica.context as FolderContext;
    const { evictedUntilMs = 0 } = buildReplicaStatus(context, group.clock.now());
    if (evictedUntilMs > 0) this.counts.evicted++;
    if (evictedUntilMs > 0 && !Number.isFinite(this.#objects.bytesMax))
      group.violations.push('a large server evicted versions');
    for (const version of this.#versions) {
      const isRestored = await group.finish(this.#restore(replica, version));
      if (isRestored) this.counts.restored++;
      else if (version.untilMs <= evictedUntilMs) continue;
      else if (this.#isPromised(version))
        group.violations.push(`${replica.name} has lost ${version.path} of ${version.sinceMs}`);
      else if (version.untilMs > group.clock.now() - 30 * dayMs) this.counts.thinned++;
    }
  }

  /** Returns whether a version can be restored without a gap, and checks that the preview tells the truth. */
  async #restore(
    { context, name, world: { clock } }: SimulatedReplica,
    { content, path, sinceMs }: Version,
  ): Promise<boolean> {
    // The other computers are off, so the restore need not wait for them.
    const alone = { ...(context as FolderContext), peers: new Map() };
    const request = { path, atMs: sinceMs + marginMs / 2, to: join(this.group.root, 'restored') };
    const { files, gaps } = await buildPointInTimeView(alone, request, new Yielder(clock, signal));
    const [file] = files;
    if (file === undefined) return false;
    const preview = await previewExternalRestore(alone, request, { clock, signal });
    const reader = new OldContentReader(alone, [], { clock, signal });
    const restored = Buffer.alloc(file.size);
    const [{ status }] = await Promise.allSettled([
      reader.read(file, async (offset, piece) => restored.set(piece, offset)),
    ]);
    if (status === 'rejected') this.counts.notFound++;
    if ((status === 'fulfilled' ? preview.missing : preview.notFound)?.length !== 1)
      this.group.violations.push(`the preview of ${path} on ${name} is wrong: the restore was ${status}`);
    return gaps.length === 0 && restored.equals(content);
  }
}

/** Runs one seed, and returns the broken invariants, the virtual duration and how often each case occurred. */
export const simulateWeeks = async (seed: number) => {
  const simulation = new WeeksSimulation(seed);
  await simulation.run().finally(() => simulation.group.close());
  const { clock, violations } = simulation.group;
  return { violations, durationMs: clock.elapsed(), ...simulation.counts };
};
