/**
 * A child process of the ledger benchmark. It serves or syncs a chain, using either Isochron over NATS or hypercore
 * over TCP. The bus has the same permissions and schema validation as in a cluster.
 */
import { mkdirSync } from 'node:fs';
import type { Runtime } from 'node:inspector';
import { Session } from 'node:inspector/promises';
import { createRequire, findSourceMap } from 'node:module';
import { type AddressInfo, connect as connectTcp, createServer, type Socket } from 'node:net';
import { join } from 'node:path';
import type { Announced, PeerLink } from '../../actors/ledger/chain.ts';
import { createSyncManager, type SyncManager } from '../../actors/ledger/sync/syncManager.ts';
import type { Bus } from '../../bus/bus.ts';
import { connectNats } from '../../bus/nats/transport.ts';
import { askVerb } from '../../bus/requester.ts';
import type { Question } from '../../protocol/ledger/verbs.ts';
import { createClock } from '../../runtime/clock/clock.ts';
import { createRandom } from '../../runtime/world/random.ts';
import { TestChain } from '../../simulation/ledger/testChain.ts';
import { openStore } from '../../storage/sqlite/store.ts';

export interface ChainOptions {
  readonly directory: string;
  /** The package.json from which the comparison libraries are resolved. */
  readonly peers: string;
  readonly blocks: number;
}

const blockBytes = 1_024;

const filler = new Uint8Array(blockBytes).fill(0x5a);

/** Returns a distinct payload for each height. */
const payloadOf = (height: number): Uint8Array => {
  const payload = filler.slice();
  new DataView(payload.buffer).setUint32(0, height);
  return payload;
};

// ── The bus ───────────────────────────────────────────────────────────────────

/** Topic of the message that announces a block. */
const newBlock = 'bench.block';

export interface ConnectionOptions {
  readonly cluster: string;
  /** The names of the serving peers, which all run in one process. */
  readonly suppliers: readonly string[];
  /** `host:port` of the nats-server. */
  readonly server: string;
  /** NKey seeds by node name. */
  readonly seeds: Readonly<Record<string, string>>;
}

const connect = (node: string, { cluster, server, seeds }: ConnectionOptions): Promise<Bus> =>
  connectNats({
    servers: server,
    cluster,
    node,
    role: 'validator',
    clock: createClock(),
    random: createRandom(),
    seed: seeds[node] ?? '',
  });

const linkOf = (bus: Bus, suppliers: readonly string[]): PeerLink => ({
  discover: () => suppliers,
  ask: (peer, question, options) => askVerb(bus, peer, 'ledger.fetch', question, { ...options, format: 'cbor' }),
});

// ── Isochron ──────────────────────────────────────────────────────────────────

const chainName = 'bench';
const pauseMs = 10;
const bytesPerMb = 1_000_000;
const kilobyte = 1_024;

let chain: TestChain | undefined;
let manager: SyncManager | undefined;
let bus: Bus | undefined;
let onApplied = (_height: number): void => {};

/** Reads the system-wide monotonic clock, which is comparable between processes. */
const nowMs = (): number => Number(process.hrtime.bigint()) / 1e6;

const supply = async (place: ChainOptions & ConnectionOptions): Promise<void> => {
  mkdirSync(place.directory, { recursive: true });
  const made = new TestChain({ chain: chainName, hasState: false, store: openStore(join(place.directory, 'chain')) });
  made.extend(place.blocks, payloadOf);
  for (const name of place.suppliers) {
    bus = await connect(name, place);
    bus.answer('ledger.fetch', ({ from, payload }) => made.supplier.answer(`${name}:${from}`, payload as Question));
    await bus.flush();
  }
  chain = made;
};

export interface Synced extends Timing {
  /** Fraction of the CPU time spent on peer selection. */
  readonly choosingShare: number;
  readonly memoryMb: number;
}

/** The duration of a transfer, and the CPU time of the receiving process. */
export interface Timing {
  readonly seconds: number;
  readonly cpuSeconds: number;
}

const spent = async (work: () => Promise<void>): Promise<Timing> => {
  const [startedMs, before] = [performance.now(), process.cpuUsage()];
  await work();
  const { user, system } = process.cpuUsage(before);
  return { seconds: (performance.now() - startedMs) / 1_000, cpuSeconds: (user + system) / 1e6 };
};

const sync = async (place: ChainOptions & ConnectionOptions & { readonly isProfiled: boolean }): Promise<Synced> => {
  mkdirSync(place.directory, { recursive: true });
  bus = await connect('client', place);
  const { validators } = new TestChain({ chain: chainName, hasState: false });
  const opened = await createSyncManager({
    chain: chainName,
    validators,
    link: linkOf(bus, place.suppliers),
    store: join(place.directory, 'blocks'),
    onApplied: (top) => onApplied(top),
  });
  manager = opened;
  let choosingShare = 0;
  const took = await spent(async () => {
    if (place.isProfiled) choosingShare = await profiled(() => opened.startSync());
    else await opened.startSync();
  });
  const { height } = opened.context.blocks;
  if (height !== place.blocks) throw new Error(`only ${height} blocks were synced`);
  return { choosingShare, ...took, memoryMb: (process.resourceUsage().maxRSS * kilobyte) / bytesPerMb };
};

const chainOf = (): TestChain => {
  if (chain === undefined) throw new Error('this process is not serving a chain');
  return chain;
};

/** Creates and announces blocks one at a time. */
const announce = async (count: number): Promise<void> => {
  for (let i = 0; i < count; i++) {
    const { block, proof } = chainOf().extend(1, payloadOf).announcement();
    bus?.tell('client', newBlock, { atMs: nowMs(), block, proof }, { format: 'cbor' });
    await new Promise((resolve) => setTimeout(resolve, pauseMs + 2 * pauseMs * Math.random()));
  }
};

/** Returns the time in ms from the announcement of each block until it was on disk. */
const follow = async (count: number): Promise<readonly number[]> => {
  const delays: number[] = [];
  const waiting: { readonly height: number; readonly atMs: number }[] = [];
  const opened = manager as SyncManager;
  let height = opened.context.blocks.height;
  return new Promise((resolve) => {
    onApplied = (top) => {
      while ((waiting[0]?.height ?? Number.POSITIVE_INFINITY) <= top)
        delays.push(nowMs() - (waiting.shift()?.atMs ?? 0));
      if (delays.length >= count) resolve(delays);
    };
    bus?.receive(newBlock, ({ payload }) => {
      const announced = payload as Announced & { readonly atMs: number };
      waiting.push({ height: ++height, atMs: announced.atMs });
      opened.noteNewBlock({ ...announced, from: 'supplier-1' });
    });
  });
};

// ── CPU profiling ──

/** The source files that implement peer selection. */
const choosing = /\/actors\/ledger\/sync\/(peers|progress|bandwidth|monitor)\.ts$/;
const idle = new Set(['(idle)', '(root)', '(program)']);

/** Maps a function in the bundle to its source file. */
const sourceOf = ({ url, lineNumber, columnNumber }: Runtime.CallFrame): string => {
  const entry = findSourceMap(url)?.findEntry(lineNumber, columnNumber);
  return entry !== undefined && 'originalSource' in entry ? entry.originalSource : url;
};

const profiled = async (work: () => Promise<void>): Promise<number> => {
  const session = new Session();
  session.connect();
  await session.post('Profiler.enable');
  await session.post('Profiler.start');
  await work();
  const { profile } = await session.post('Profiler.stop');
  session.disconnect();
  const byId = new Map(
    profile.nodes.map(({ id, callFrame }) => [
      id,
      { isIdle: idle.has(callFrame.functionName), isChoosing: choosing.test(sourceOf(callFrame)) },
    ]),
  );
  let all = 0;
  let chosen = 0;
  for (const id of profile.samples ?? []) {
    const found = byId.get(id);
    if (found === undefined || found.isIdle) continue;
    all++;
    if (found.isChoosing) chosen++;
  }
  return all === 0 ? 0 : chosen / all;
};

// ── Hypercore ─────────────────────────────────────────────────────────────────

interface Core {
  readonly key: Buffer;
  readonly length: number;
  ready(): Promise<void>;
  append(blocks: readonly Uint8Array[]): Promise<unknown>;
  replicate(isInitiator: boolean): NodeJS.ReadWriteStream;
  update(options: { readonly wait: boolean }): Promise<boolean>;
  download(range: { readonly start: number; readonly end: number }): { done(): Promise<void> };
  close(): Promise<void>;
}
type Hypercore = new (directory: string, key?: Buffer) => Core;

const coresBatch = 1_000;

const openCore = async ({ peers, directory }: ChainOptions, key?: Buffer): Promise<Core> => {
  const loaded = createRequire(peers)('hypercore') as Hypercore;
  const core = new loaded(directory, key);
  await core.ready();
  return core;
};

const connectCore = (core: Core, socket: Socket, isInitiator: boolean): void => {
  socket.setNoDelay(true);
  socket.on('error', () => undefined);
  socket.pipe(core.replicate(isInitiator)).pipe(socket);
};

const supplyHypercore = async (place: ChainOptions): Promise<{ readonly key: string; readonly port: number }> => {
  const core = await openCore(place);
  for (let next = 0; next < place.blocks; next += coresBatch) {
    const count = Math.min(coresBatch, place.blocks - next);
    await core.append(Array.from({ length: count }, (_, i) => payloadOf(next + i + 1)));
  }
  const server = createServer((socket) => connectCore(core, socket, false));
  await new Promise<void>((resolve) => server.listen(0, '127.0.0.1', resolve));
  return { key: core.key.toString('hex'), port: (server.address() as AddressInfo).port };
};

const syncHypercore = async (
  place: ChainOptions & { readonly key: string; readonly port: number },
): Promise<Timing> => {
  const core = await openCore(place, Buffer.from(place.key, 'hex'));
  const took = await spent(async () => {
    connectCore(core, connectTcp(place.port, '127.0.0.1'), true);
    while (core.length < place.blocks) await core.update({ wait: true });
    await core.download({ start: 0, end: place.blocks }).done();
  });
  const last = await (core as unknown as { get(index: number): Promise<Uint8Array> }).get(place.blocks - 1);
  if (last.length !== blockBytes) throw new Error('the last block was not replicated');
  return took;
};

// ── Tasks ──

const tasks = { supply, sync, announce, follow, supplyHypercore, syncHypercore };
export type Tasks = typeof tasks;
export type Task = keyof Tasks;
export type ParticipantReply = { readonly result: unknown } | { readonly error: string };

process.on('message', async ({ task, order }: { readonly task: Task; readonly order: never }) => {
  const answer = (word: ParticipantReply): void => void process.send?.(word);
  try {
    answer({ result: await tasks[task](order) });
  } catch (error) {
    answer({ error: error instanceof Error ? (error.stack ?? error.message) : String(error) });
  }
});
