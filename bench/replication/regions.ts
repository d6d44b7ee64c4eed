/** Runs replicas in this process, connected through a dedicated nats-server. */
import { type ChildProcess, spawn } from 'node:child_process';
import { mkdirSync, mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { MemoryHub } from '../../bus/memory.ts';
import { findFreePorts } from '../../cluster/host/servers/ports.ts';
import { findNatsServer } from '../../cluster/install/findNatsServer.ts';
import { defineReplicaSupervisor } from '../../replication/replica/actors.ts';
import { createReplicaContext, type ReplicaContext } from '../../replication/replica/context.ts';
import { openReplica } from '../../replication/replica/replica.ts';
import { natsCoordinator } from '../../replication/server/natsCoordinator.ts';
import { createClock } from '../../runtime/clock/clock.ts';
import { createSystem } from '../../runtime/system/createSystem.ts';
import { createWorld } from '../../runtime/system/libraryWorld.ts';
import { createRandom } from '../../runtime/world/random.ts';
import { connectJetStream } from '../../storage/jetstream/connection.ts';
import { createMemoryStore } from '../../storage/memory/store.ts';
import { NodeTables } from '../../storage/sqlite/tables.ts';
import { delay, pollUntil } from '../../timing/waiting.ts';
import { BenchError, type RunOptions } from '../report.ts';

export interface LoadOptions extends RunOptions {
  /** Fraction of the full load. */
  readonly loadFraction: number;
}

export const clock = createClock();
const random = createRandom();

export interface Testbed {
  readonly root: string;
  readonly url: string;
  /** Returns the total number of bytes that the server has received and sent. */
  transferredBytes(): Promise<number>;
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
  const transferredBytes = async (): Promise<number> => {
    const reply = await fetch(`http://127.0.0.1:${monitorPort}/varz`);
    const stats = (await reply.json()) as { readonly in_bytes: number; readonly out_bytes: number };
    return stats.in_bytes + stats.out_bytes;
  };
  return { root, url: `nats://127.0.0.1:${port}`, transferredBytes, close };
};

/** Two folders that are kept in sync. */
export interface FolderPair {
  readonly folders: readonly [source: string, target: string];
  /** Must be called after writing to the first folder. */
  notifyWritten(): Promise<void>;
  /** Resolves when all background transfers have finished. */
  waitUntilSettled?(): Promise<void>;
  /** Returns the total number of bytes transferred in both directions. */
  transferredBytes(): Promise<number>;
  stop(): Promise<void>;
}

const waitTimeoutMs = 600_000;

/**
 * Polls until the condition holds.
 * @throws BenchError after ten minutes
 */
export const waitFor = async (description: string, condition: () => boolean | Promise<boolean>): Promise<void> => {
  if (!(await pollUntil(clock, condition, { intervalMs: 50, timeoutMs: waitTimeoutMs })))
    throw new BenchError(`timed out after ten minutes waiting for ${description}`);
};

/** Connects to the server, retrying until it is listening. */
const connectWithRetries = async (servers: string, node: string) => {
  for (let attempt = 0; ; attempt++) {
    try {
      return await connectJetStream({ servers, node });
    } catch (error) {
      if (attempt > 100) throw error;
      await delay(clock, 50);
    }
  }
};

export interface BenchReplica {
  readonly context: ReplicaContext;
  readonly folder: string;
  /** Notifies the replica that changes have been queued. */
  notifyQueued(): void;
  stop(): Promise<void>;
}

/** Opens a disk-backed replica that stores records but no files. */
export const openBenchReplica = async (
  { root, url }: Testbed,
  replicaName: string,
  syncGroup: string,
): Promise<BenchReplica> => {
  const folder = join(root, syncGroup, replicaName);
  mkdirSync(folder, { recursive: true });
  const tables = new NodeTables((name) => join(folder, `${name}.sqlite`), clock);
  const coordinator = natsCoordinator({ replicas: 1, open: () => connectWithRetries(url, replicaName) }, syncGroup, {
    clock,
    random,
  });
  const replica = openReplica(replicaName, tables.open, clock, false);
  const context = createReplicaContext({ replica, coordinator, strategy: 'lww', share: syncGroup });
  const bus = new MemoryHub({ clock }).connect({
    cluster: syncGroup,
    node: replicaName,
    role: 'validator',
    clock,
    random,
  });
  const world = createWorld({ name: replicaName, clock, random, bus, store: createMemoryStore() });
  const system = await createSystem({ tree: defineReplicaSupervisor(context, () => undefined), world });
  return {
    context,
    folder,
    notifyQueued: () => void system.actor('replication').send({ type: 'changes.queued' }),
    stop: async () => {
      await system.stop();
      await coordinator.close();
      tables.close();
    },
  };
};
