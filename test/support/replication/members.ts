/** In-process replicas that tests drive step by step. */
import { onTestFinished } from 'vitest';
import { MemoryHub } from '../../../bus/memory.ts';
import { type ActorWorld, createClock } from '../../../index.ts';
import { utf8 } from '../../../protocol/bytes.ts';
import { NodeDisk } from '../../../replication/disk/nodeDisk.ts';
import { hashOf } from '../../../replication/messages/content.ts';
import type { ScannedFile } from '../../../replication/replica/comparing.ts';
import { resolveAllConflicts } from '../../../replication/replica/conflicts.ts';
import {
  type ConflictStrategy,
  createReplicaContext,
  type FolderContext,
  type ReplicaContext,
} from '../../../replication/replica/context.ts';
import { mirrorRemoteLocks } from '../../../replication/replica/openDocuments.ts';
import { openReplica } from '../../../replication/replica/replica.ts';
import { scanAll } from '../../../replication/replica/scanning.ts';
import { exchangeState } from '../../../replication/replica/stateExchange.ts';
import { fetchMessages, joinShare, mergeFetchedChanges } from '../../../replication/replica/transfer/receiving.ts';
import { republish } from '../../../replication/replica/transfer/republishing.ts';
import { pushQueued, uploadMissing } from '../../../replication/replica/transfer/sending.ts';
import { applyPendingWrites } from '../../../replication/replica/writing.ts';
import { createVirtualClock } from '../../../runtime/clock/virtualClock.ts';
import { createWorld } from '../../../runtime/system/libraryWorld.ts';
import { createSeededRandom } from '../../../runtime/world/random.ts';
import { createMemoryStore } from '../../../storage/memory/store.ts';
import { openTables } from '../../../storage/sqlite/tables.ts';
import type { Tables } from '../../../storage/store.ts';
import type { Clock } from '../../../timing/clock.ts';
import { temporaryDirectory } from '../temporary.ts';
import { MemoryServer } from './memoryServer.ts';

export const clock = createVirtualClock({ startMs: 1_700_000_000_000 });
const random = createSeededRandom(1);

export interface Member {
  readonly site: ReplicaContext;
  readonly world: ActorWorld;
}

/** Opens an in-memory database that is closed when the test ends. */
export const tablesIn =
  (clock: Clock) =>
  (_name: string, schema: readonly string[]): Tables => {
    const tables = openTables(':memory:', { clock, schema });
    onTestFinished(() => tables.close());
    return tables;
  };

/**
 * Creates a replica. Without a folder it stores only metadata. If its actors run, `tablesClock` must be their virtual
 * clock.
 */
export const createMember = (
  name: string,
  server: MemoryServer,
  folder?: string,
  tablesClock = createClock(),
): Member => {
  const busOptions = { cluster: 'files', node: name, role: 'validator', clock, random } as const;
  const bus = new MemoryHub({ clock }).connect(busOptions);
  const replica = openReplica(name, tablesIn(tablesClock), clock, folder !== undefined);
  // These replicas never lose power, so waiting for fsync would only slow the tests down.
  const sync = async (): Promise<void> => {};
  const disk = folder === undefined ? undefined : new NodeDisk(folder, { clock, history: replica.history, sync });
  const site = createReplicaContext({
    replica,
    coordinator: server.link(() => true),
    disk,
    strategy: 'lww',
    share: 'files',
  });
  const world = createWorld({ name, clock, random, bus, store: createMemoryStore() });
  const nobody = { id: 'nobody', send: () => false };
  // The sync steps use only these parts of a World.
  return { site, world: { ...world, actor: () => nobody, self: nobody } as unknown as ActorWorld };
};

export const createMemoryServer = (): MemoryServer => {
  const server = new MemoryServer({ now: () => clock.now(), fraction: () => 1 });
  server.isReliable = true;
  return server;
};

export const write = async ({ site }: Member, path: string): Promise<void> => {
  const data = utf8(path);
  const metadata = { size: data.length, hash: hashOf(data), data, modifiedMs: 1, isExecutable: false };
  await clock.advance(1_000);
  await site.replica.recordLocalChanges([
    { file: { path, kind: 'file', ...metadata }, stamp: path } satisfies ScannedFile,
  ]);
};

/** Runs one full sync round on each replica, as after a start. */
export const exchange = async (...members: readonly Member[]): Promise<void> => {
  for (const member of members) await exchangeOne(member);
};

const exchangeOne = async ({ site, world }: Member): Promise<void> => {
  const { signal } = new AbortController();
  const hasDisk = site.disk !== undefined;
  const folderContext = site as FolderContext;
  if (hasDisk) await scanAll(world, folderContext, signal);
  await joinShare(world, site);
  await fetchMessages(world, site);
  await mergeFetchedChanges(world, site);
  if (hasDisk) while (await applyPendingWrites(world, folderContext, 1_000, signal));
  await pushQueued(world, site, 1_000, signal);
  await clock.advance(10_000);
  await exchangeState(world, site);
  if (hasDisk) await mirrorRemoteLocks(world, folderContext);
  await uploadMissing(world, site, 1_000, signal);
  await republish(world, site, signal);
};

/** Creates two replicas with folders that are in sync after `exchangeAll`. */
export const createPair = () => {
  const server = createMemoryServer();
  const euFolder = temporaryDirectory();
  const usFolder = temporaryDirectory();
  const eu = createMember('eu', server, euFolder);
  const us = createMember('us', server, usFolder);
  return { meeting: server, here: euFolder, there: usFolder, eu, us, exchangeAll: () => exchange(eu, us, eu) };
};

/** Like `createPair`, but the replicas also resolve their conflicts. */
export const resolvingPair = (strategy: ConflictStrategy = 'lww') => {
  const pair = createPair();
  const turn = async (member: Member): Promise<void> => {
    Object.assign(member.site, { strategy });
    await exchange(member);
    await resolveAllConflicts(member.world, member.site);
  };
  const exchangeAll = async (): Promise<void> => {
    for (const member of [pair.eu, pair.us, pair.eu, pair.us, pair.eu]) await turn(member);
  };
  return { ...pair, turn, exchangeAll };
};
