/**
 * A deterministic simulation of replicas in virtual time, on real folders and with the production actors. It injects
 * server and disk failures, crashes and clock skew from one seed. The first replica's disk ignores letter case, and
 * users rename directories to another case.
 */
import { existsSync, mkdirSync, mkdtempSync, readdirSync, renameSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { dirname, join } from 'node:path';
import { MemoryHub } from '../../../bus/memory.ts';
import { type ActorSystem, createSystem } from '../../../index.ts';
import { NodeDisk } from '../../../replication/disk/nodeDisk.ts';
import { withEncryption } from '../../../replication/process/credentials.ts';
import { defineReplicaSupervisor } from '../../../replication/replica/actors.ts';
import { type ConflictStrategy, createReplicaContext } from '../../../replication/replica/context.ts';
import type { Disk } from '../../../replication/replica/disk.ts';
import { replicaMigrations } from '../../../replication/replica/records.ts';
import { openReplica, type Replica } from '../../../replication/replica/replica.ts';
import { createVirtualClock } from '../../../runtime/clock/virtualClock.ts';
import { createWorld } from '../../../runtime/system/libraryWorld.ts';
import type { ProgramWorld } from '../../../runtime/world/programWorld.ts';
import { createSeededRandom } from '../../../runtime/world/random.ts';
import { createMemoryStore } from '../../../storage/memory/store.ts';
import { openTables } from '../../../storage/sqlite/tables.ts';
import type { Tables } from '../../../storage/store.ts';
import { diskError } from '../faults/disks.ts';
import { imitateMacDisk } from '../faults/macDisk.mjs';
import { treeOf } from '../trees.ts';
import { MemoryServer } from './memoryServer.ts';

export interface Simulated {
  readonly seed: number;
  readonly regions: number;
  readonly files: number;
  readonly hours: number;
  readonly strategy: ConflictStrategy;
  /** The key of an encrypted share, in hex. */
  readonly shareKey?: string;
}

interface Region {
  readonly name: string;
  readonly folder: string;
  readonly tables: Tables;
  readonly world: ProgramWorld;
  /** The incarnation number. Calls from an earlier incarnation fail, as if its process had died. */
  life: number;
  isOnline: boolean;
  isFull: boolean;
  system: ActorSystem | undefined;
}

const minuteMs = 60_000;
const clockErrorMs = 10 * minuteMs;
const mutatingMethods: ReadonlySet<string> = new Set([
  'stage',
  'install',
  'makeFolder',
  'makeLink',
  'remove',
  'updateMetadata',
]);

/** Returns the fault-injecting disk for one incarnation of a replica. */
const createFaultyDisk = (region: Region, replica: Replica, fraction: () => number, die: () => void): Disk => {
  const incarnation = region.life;
  // Skip fsync, because time is virtual.
  const disk = new NodeDisk(region.folder, {
    clock: region.world.clock,
    history: replica.history,
    sync: async () => undefined,
  });
  return new Proxy(disk, {
    get: (_target, name) => {
      const method: unknown = Reflect.get(disk, name);
      if (typeof method !== 'function') return method;
      return (...args: unknown[]) => {
        if (region.life !== incarnation) throw new Error('this process is gone');
        if (mutatingMethods.has(String(name))) {
          if (region.isFull) throw diskError();
          // Occasionally crash at this step.
          if (fraction() < 0.002) die();
        }
        return Reflect.apply(method, disk, args);
      };
    },
  });
};

/** Renames `album` to `Album` or back. Only one replica does this, so that the two names never exist together. */
const toggleAlbumCase = (root: string): void => {
  const [from, to] = readdirSync(root).includes('album') ? ['album', 'Album'] : ['Album', 'album'];
  if (existsSync(join(root, from))) renameSync(join(root, from), join(root, to));
};

const albumFiles = ['cover', 'summer/1', 'summer/2'];

/** Runs the simulation and returns the final folder trees, which should be identical. */
export const simulate = async ({ files, hours, regions, seed, shareKey, strategy }: Simulated) => {
  const random = createSeededRandom(seed);
  const fraction = (): number => random.fraction();
  const randomBelow = (n: number): number => Math.floor(random.fraction() * n);
  const clock = createVirtualClock({ startMs: 1_700_000_000_000 });
  const server = new MemoryServer({ now: () => clock.now(), fraction });
  const root = mkdtempSync(join(tmpdir(), 'isochron-regions-'));
  const endImitation = imitateMacDisk(join(root, 'region-0'));
  const start = async (region: Region): Promise<void> => {
    const incarnation = ++region.life;
    const isUp = (): boolean => region.isOnline && region.life === incarnation;
    const die = (): void => {
      clock.soon(() => void crash(region));
      throw new Error('the process dies');
    };
    const replica = openReplica(region.name, () => region.tables, region.world.clock);
    const site = createReplicaContext({
      replica,
      coordinator: withEncryption(
        server.link(isUp),
        { share: 'files', region: region.name, key: '01'.repeat(32), shareKey },
        random,
      ),
      disk: createFaultyDisk(region, replica, fraction, die),
      strategy,
      share: 'files',
      // There is no file watcher here, so only full scans detect changes.
      rescanMinMs: minuteMs / 2,
      collectIntervalMs: 5 * minuteMs,
      inactiveAfterMs: 60 * minuteMs,
    });
    region.system = await createSystem({
      tree: defineReplicaSupervisor(site, () => undefined),
      world: region.world,
      attributeErrors: false,
    });
  };
  let crashes = 0;
  const crash = async (region: Region): Promise<void> => {
    const { system } = region;
    if (system === undefined) return;
    region.system = undefined;
    region.life++;
    crashes++;
    await system.stop();
    await start(region);
  };
  const create = (index: number): Region => {
    const name = `region-${index}`;
    const folder = join(root, name);
    mkdirSync(join(folder, '.isochron'), { recursive: true });
    const replicaClock = clock.clockOf({ offsetMs: (fraction() * 2 - 1) * clockErrorMs });
    const busOptions = { cluster: 'files', node: name, role: 'validator', clock: replicaClock, random } as const;
    const bus = new MemoryHub({ clock: replicaClock }).connect(busOptions);
    const world = createWorld({ name, clock: replicaClock, random, bus, store: createMemoryStore() });
    const tables = openTables(':memory:', { clock: replicaClock, schema: replicaMigrations });
    return { name, folder, tables, world, life: 0, isOnline: true, isFull: false, system: undefined };
  };
  const replicas = Array.from({ length: regions }, (_, index) => create(index));
  for (const region of replicas) await start(region);
  // Depending on the strategy, the album is renamed on the case-insensitive disk or on another one.
  const albumRoot = join(root, `region-${strategy === 'fork' ? 0 : 1}`);
  mkdirSync(join(albumRoot, 'album/summer'), { recursive: true });
  for (const name of albumFiles) writeFileSync(join(albumRoot, 'album', name), `photo ${name}`);
  let written = 0;
  for (let minute = 0; minute < hours * 60; minute++) {
    const region = replicas[randomBelow(regions)] as Region;
    for (let i = 0; i < Math.ceil(files / 60); i++) {
      const path = join(region.folder, `folder-${randomBelow(10)}`, `file-${randomBelow(files / 10)}`);
      if (fraction() < 0.2) rmSync(path, { force: true });
      else {
        mkdirSync(dirname(path), { recursive: true });
        writeFileSync(path, `${region.name} ${++written} ${fraction() < 0.05 ? 'x'.repeat(5_000) : ''}`);
      }
    }
    if (minute % 7 === 6) toggleAlbumCase(albumRoot);
    const faultTarget = replicas[randomBelow(regions)] as Region;
    const chance = fraction();
    if (chance < 0.1) faultTarget.isOnline = !faultTarget.isOnline;
    else if (chance < 0.15) faultTarget.isFull = !faultTarget.isFull;
    // Stopping may take virtual time, which passes only here.
    const end = chance >= 0.15 && chance < 0.2 ? crash(faultTarget) : undefined;
    await clock.advance(minuteMs);
    await end;
  }
  for (const region of replicas) Object.assign(region, { isOnline: true, isFull: false });
  server.isReliable = true;
  // Allow two garbage collections, then add a new replica.
  await clock.advance(30 * minuteMs);
  const newcomer = create(regions);
  replicas.push(newcomer);
  await start(newcomer);
  const trees = () => replicas.map(({ folder }) => treeOf(folder));
  const isEqual = (): boolean => new Set(trees().map((tree) => JSON.stringify(tree))).size === 1;
  let waited = 0;
  for (; waited < 60 && !(isEqual() && waited > 3); waited++) await clock.advance(minuteMs);
  const finalTrees = trees();
  const stopped = Promise.all(replicas.map(({ system }) => system?.stop()));
  await clock.advance(minuteMs);
  await stopped;
  for (const { tables } of replicas) tables.close();
  const album = treeOf(albumRoot);
  const lostPhotos = albumFiles.filter((name) => !Object.values(album).includes(`photo ${name}`));
  endImitation();
  rmSync(root, { recursive: true, force: true });
  return {
    trees: finalTrees,
    lostPhotos,
    crashes,
    written,
    messages: server.sent,
    forgotten: server.forgotten,
    waited,
  };
};
