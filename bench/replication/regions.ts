/** Runs replicas in this process, connected through a dedicated nats-server. */
import { type ChildProcess, spawn } from 'node:child_process';
import { mkdirSync, mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { MemoryHub } from '../../bus/memory.ts';
import { findFreePorts } from '../../cluster/host/ports.ts';
import { findNatsServer } from '../../cluster/install/findNatsServer.ts';
import { defineReplicaSupervisor } from '../../replication/replica/actors.ts';
import { createReplicaContext, type ReplicaContext } from '../../replication/replica/context.ts';
import { openReplica } from '../../replication/replica/replica.ts';
import { natsCoordinator } from '../../replication/server/natsCoordinator.ts';
import { createClock } from '../../runtime/clock/clock.ts';
import { createSystem } from '../../runtime/system/createSystem.ts';
import { createWorld } from '../../runtime/world/libraryWorld.ts';
import { createRandom } from '../../runtime/world/random.ts';
import { connectJetStream } from '../../storage/jetstream/connection.ts';
import { createMemoryStore } from '../../storage/memory/store.ts';
import { NodeTables } from '../../storage/sqlite/tables.ts';
import { delay } from '../../timing/waiting.ts';
import { BenchError, type Scale } from '../report.ts';

export interface Load extends Scale {
  /** Fraction of the full load. */
  readonly share: number;
}

export const clock = createClock();
const random = createRandom();

export interface Testbed {
  readonly root: string;
  readonly url: string;
  /** Returns the total number of bytes that the server has received and sent. */
  bytes(): Promise<number>;
  close(): void;
}

/** Creates a temporary directory and a JetStream server. `close` removes both. */
export const openTestbed = async (): Promise<Testbed> => {
  const root = mkdtempSync(join(tmpdir(), 'isochron-bench-'));
  const [port = 0, monitorPort = 0] = await findFreePorts(random);
  const binary = findNatsServer();
  const args = ['-a', '127.0.0.1', '-p', String(port), '-m', String(monitorPort), '-js', '-sd', join(root, 'nats')];
  const child: ChildProcess = spawn(binary, args, { stdio: 'ignore' });
  const close = (): void => {
    child.kill('SIGKILL');
    rmSync(root, { recursive: true, force: true, maxRetries: 5 });
  };
  const bytes = async (): Promise<number> => {
    const reply = await fetch(`http://127.0.0.1:${monitorPort}/varz`);
    const stats = (await reply.json()) as { readonly in_bytes: number; readonly out_bytes: number };
    return stats.in_bytes + stats.out_bytes;
  };
  return { root, url: `nats://127.0.0.1:${port}`, bytes, close };
};

/** Two folders that are kept in sync. */
export interface Pair {
  readonly folders: readonly [one: string, other: string];
  /** Must be called after writing to the first folder. */
  written(): Promise<void>;
  /** Resolves when all background transfers have finished. */
  settled?(): Promise<void>;
  /** Returns the total number of bytes transferred in both directions. */
  bytes(): Promise<number>;
  stop(): Promise<void>;
}

const limitMs = 600_000;

/**
 * Polls until the condition holds.
 * @throws BenchError after ten minutes
 */
export const until = async (description: string, condition: () => boolean | Promise<boolean>): Promise<void> => {
  const endMs = clock.elapsed() + limitMs;
  while (!(await condition())) {
    if (clock.elapsed() > endMs) throw new BenchError(`timed out after ten minutes waiting for ${description}`);
    await delay(clock, 50);
  }
};

/** Connects to the server, retrying until it is listening. */
const connectTo = async (servers: string, node: string) => {
  for (let tries = 0; ; tries++) {
    try {
      return await connectJetStream({ servers, node });
    } catch (error) {
      if (tries > 100) throw error;
      await delay(clock, 50);
    }
  }
};

export interface BenchRegion {
  readonly site: ReplicaContext;
  readonly folder: string;
  /** Notifies the replica that changes have been queued. */
  notifyQueued(): void;
  stop(): Promise<void>;
}

/** Opens a disk-backed replica that stores records but no files. */
export const openRegion = async ({ root, url }: Testbed, region: string, share: string): Promise<BenchRegion> => {
  const folder = join(root, share, region);
  mkdirSync(folder, { recursive: true });
  const tables = new NodeTables((name) => join(folder, `${name}.sqlite`), clock);
  const coordinator = natsCoordinator({ replicas: 1, open: () => connectTo(url, region) }, share, { clock, random });
  const replica = openReplica(region, tables.open, clock, false);
  const site = createReplicaContext({ replica, coordinator, strategy: 'lww', share });
  const bus = new MemoryHub({ clock }).connect({ cluster: share, node: region, role: 'validator', clock, random });
  const world = createWorld({ name: region, clock, random, bus, store: createMemoryStore() });
  const system = await createSystem({ tree: defineReplicaSupervisor(site, () => undefined), world });
  return {
    site,
    folder,
    notifyQueued: () => void system.actor('replication').send({ type: 'changes.queued' }),
    stop: async () => {
      await system.stop();
      await coordinator.close();
      tables.close();
    },
  };
};
