/**
 * A sync group in virtual time, on real folders and with the production actors. All faults come from one seed. The
 * scenarios are in simulatedRegions.ts, simulatedSelections.ts and simulatedUsers.ts.
 */

import { mkdirSync, mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { MemoryHub } from '../../../bus/memory.ts';
import { type ActorSystem, createSystem } from '../../../index.ts';
import { toHex } from '../../../protocol/bytes.ts';
import { generateKexKey, nkeyOf } from '../../../protocol/identity/identity.ts';
import { NodeDisk } from '../../../replication/disk/nodeDisk.ts';
import type { HostRequest } from '../../../replication/messages/hosting.ts';
import { withEncryption } from '../../../replication/process/credentials.ts';
import { removeRegion } from '../../../replication/process/members.ts';
import type { ReplicaConfig } from '../../../replication/process/regionFile.ts';
import { defineReplicaSupervisor } from '../../../replication/replica/actors.ts';
import {
  type ConflictStrategy,
  createReplicaContext,
  type FolderContext,
} from '../../../replication/replica/context.ts';
import { isSystemError } from '../../../replication/replica/disk.ts';
import { retentionKey } from '../../../replication/replica/history/retention.ts';
import { replicaMigrations } from '../../../replication/replica/records.ts';
import { openReplica } from '../../../replication/replica/replica.ts';
import type { Coordinator } from '../../../replication/server/coordinator.ts';
import { createVirtualClock } from '../../../runtime/clock/virtualClock.ts';
import { createWorld } from '../../../runtime/system/libraryWorld.ts';
import { createIdentity } from '../../../runtime/world/identity.ts';
import { createSeededRandom, type SeededRandom } from '../../../runtime/world/random.ts';
import type { World } from '../../../runtime/world/world.ts';
import { createMemoryStore } from '../../../storage/memory/store.ts';
import { openTables } from '../../../storage/sqlite/tables.ts';
import type { Tables } from '../../../storage/store.ts';
import { type Line, recordingLog } from '../runtime/runtime.ts';
import { treeOf } from '../trees.ts';
import { withFaults } from './faultyDisk.ts';
import { MemoryServer } from './memoryServer.ts';

export const minuteMs = 60_000;

export interface GroupOptions {
  readonly seed: number;
  readonly strategy: ConflictStrategy;
  /** The key of an encrypted group, in hex. */
  readonly shareKey?: string | undefined;
  readonly clockErrorMs: number;
  readonly rescanMinMs: number;
  readonly collectIntervalMs?: number;
  /** The retention period of every replica. */
  readonly keepMs?: number | undefined;
  readonly inactiveAfterMs?: number;
  /** Whether each replica collects its log in `logLines`. */
  readonly recordsLog?: boolean;
  /** Wraps the connection of a replica that is starting. */
  readonly connect?: (link: Coordinator, isUp: () => boolean) => Coordinator;
}

export class SimulatedGroup {
  readonly options: GroupOptions;
  readonly random: SeededRandom;
  readonly clock = createVirtualClock({ startMs: 1_700_000_000_000 });
  readonly server = new MemoryServer({ now: () => this.clock.now(), fraction: () => this.random.fraction() });
  readonly root = mkdtempSync(join(tmpdir(), 'isochron-regions-'));
  readonly replicas: SimulatedReplica[] = [];
  /** The warnings that no injected fault justifies, and other broken invariants. */
  readonly violations: string[] = [];
  crashes = 0;
  hasRandomCrashes = true;

  constructor(options: GroupOptions) {
    this.options = options;
    this.random = createSeededRandom(options.seed);
  }

  below(limit: number): number {
    return Math.floor(this.random.fraction() * limit);
  }

  pick<T>(list: readonly T[]): T {
    return list[this.below(list.length)] as T;
  }

  async add(): Promise<void> {
    const replica = new SimulatedReplica(this, `region-${this.replicas.length}`);
    if (this.replicas[0] !== undefined) await replica.acceptInvitation(this.replicas[0]);
    this.replicas.push(replica);
    await replica.start();
  }

  /** Lets virtual time pass until some work has finished. */
  async finish<T>(work: Promise<T>): Promise<T> {
    let isDone = false;
    void Promise.allSettled([work]).then(() => {
      isDone = true;
    });
    while (!isDone) await this.clock.advance(100);
    return work;
  }

  trees() {
    return this.replicas.map(({ folder }) => treeOf(folder));
  }

  areTreesEqual(): boolean {
    return new Set(this.trees().map((tree) => JSON.stringify(tree))).size === 1;
  }

  /** Removes a member on a server that also lists a key of its own, which must not receive the group's key. */
  async remove(member: SimulatedReplica, remover: SimulatedReplica): Promise<void> {
    const serverEntry = { region: 'server', may: 'read', key: nkeyOf(new Uint8Array(32)).publicKey };
    const askHost = async ({ ask }: HostRequest) => {
      if (ask === 'remove') member.isRemoved = true;
      const people = this.replicas
        .filter(({ isRemoved }) => !isRemoved)
        .map(({ name, world }) => ({ region: name, may: 'write', key: world.identity.peerId }));
      return { may: 'write', people: [...people, serverEntry] };
    };
    const coordinator = remover.encrypt({ ...this.server.link(() => true, true), askHost } as Coordinator);
    await removeRegion(coordinator, remover.config, member.name, this.clock);
    if ((await coordinator.keyRecipients?.())?.includes('server')) this.violations.push('the server received the key');
  }

  async close(): Promise<void> {
    this.hasRandomCrashes = false;
    await this.finish(Promise.all(this.replicas.map((replica) => replica.stop())));
    for (const { tables } of this.replicas) tables.close();
    rmSync(this.root, { recursive: true, force: true });
  }
}

export class SimulatedReplica {
  readonly name: string;
  readonly folder: string;
  readonly tables: Tables;
  readonly world: World;
  readonly changeTimes = new Map<string, number>();
  readonly unflushed: (() => void)[] = [];
  readonly logLines: Line[] = [];
  config: ReplicaConfig;
  /** Undefined while the replica is stopped. */
  context: FolderContext | undefined;
  /** Reports a changed path, as the file watcher would. */
  notify: (path: string) => void = () => undefined;
  isOnline = true;
  isFull = false;
  isRemoved = false;
  readonly #group: SimulatedGroup;
  #system: ActorSystem | undefined;

  constructor(group: SimulatedGroup, name: string) {
    const { options, random } = group;
    this.#group = group;
    this.name = name;
    this.folder = join(group.root, name);
    mkdirSync(join(this.folder, '.isochron'), { recursive: true });
    const clock = group.clock.clockOf({ offsetMs: (random.fraction() * 2 - 1) * options.clockErrorMs });
    const bus = new MemoryHub({ clock }).connect({ cluster: 'files', node: name, role: 'validator', clock, random });
    const seed = random.bytes(32);
    const kexSecret = generateKexKey((length) => random.bytes(length)).secret;
    const identity = createIdentity({ name, cluster: 'files', memberSeed: nkeyOf(seed).seed, kexSecret });
    this.config = { share: 'files', region: name, key: toHex(seed), shareKey: options.shareKey };
    const log = options.recordsLog ? { log: recordingLog(this.logLines) } : {};
    this.world = createWorld({ name, clock, random, bus, identity, store: createMemoryStore(), ...log });
    this.tables = openTables(':memory:', { clock, schema: replicaMigrations });
  }

  encrypt(link: Coordinator): Coordinator {
    return withEncryption(link, this.config, this.#group.random, ([shareKey, ...oldKeys], rotation) => {
      this.config = { ...this.config, shareKey, oldKeys, rotation };
    });
  }

  async acceptInvitation(inviter: SimulatedReplica): Promise<void> {
    await inviter.encrypt(this.#group.server.link(() => true, true)).open();
    this.config = { ...this.config, shareKey: inviter.config.shareKey, oldKeys: inviter.config.oldKeys };
    this.isRemoved = false;
  }

  async start(): Promise<void> {
    const { changeTimes, folder, name, unflushed, world } = this;
    const { options, random, server, violations } = this.#group;
    const { clock } = world;
    // Calls from an earlier incarnation fail, as if its process had died.
    const isAlive = (): boolean => this.context === context;
    const mayCrash = (probability: number): void => {
      if (isAlive() && this.#group.hasRandomCrashes && random.fraction() < probability) void this.crash();
    };
    const replica = openReplica(name, () => this.tables, clock);
    if (options.keepMs !== undefined) replica.records.setMetadata(retentionKey, options.keepMs);
    const recordRejection = replica.recordRejection.bind(replica);
    replica.recordRejection = (rejection) => {
      if (/^(E(?!NOSPC)|UNREADABLE)/.test(rejection.code)) violations.push(`${name} reported ${rejection.reason}`);
      return recordRejection(rejection);
    };
    const nodeDisk = new NodeDisk(folder, {
      clock,
      history: replica.history,
      sync: async () => {},
      listMountPoints: () => [],
    });
    const disk = withFaults(nodeDisk, {
      folder,
      clock,
      changeTimes,
      unflushed,
      isAlive,
      mayCrash,
      isFull: () => this.isFull,
    });
    const isUp = (): boolean => this.isOnline && !this.isRemoved && isAlive();
    const link = server.link(isUp);
    const context = createReplicaContext({
      replica,
      disk,
      coordinator: this.encrypt(options.connect?.(link, isUp) ?? link),
      strategy: options.strategy,
      share: 'files',
      allowsManyDeletions: true,
      rescanMinMs: options.rescanMinMs,
      collectIntervalMs: options.collectIntervalMs ?? 5 * minuteMs,
      inactiveAfterMs: options.inactiveAfterMs ?? 60 * minuteMs,
      onDataLost: () => violations.push(`${name} was told that the server has lost data`),
      onFailure: (error) => isSystemError(error) && violations.push(`${name} stopped syncing: ${error}`),
    }) as FolderContext;
    this.context = context;
    const tree = defineReplicaSupervisor(context, (onChange) => {
      this.notify = onChange;
    });
    this.#system = await createSystem({ tree, world, attributeErrors: false });
  }

  async stop(): Promise<void> {
    this.context = undefined;
    this.notify = () => undefined;
    await this.#system?.stop();
  }

  /** Cuts the power, and starts the replica again. */
  async crash(): Promise<void> {
    if (this.context === undefined) return;
    this.#group.crashes++;
    for (const undo of this.unflushed.splice(0).toReversed()) undo();
    await this.stop();
    await this.start();
  }

  /** Whether the replica is running and has nothing to send, read or write. */
  get isIdle(): boolean {
    if (this.context === undefined || this.isRemoved) return false;
    const { position, records } = this.context.replica;
    return records.queue.size + records.counts().due === 0 && position?.sequence === this.#group.server.sent;
  }
}
