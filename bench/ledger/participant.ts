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
import type { BlockAnnouncement, PeerLink } from '../../actors/ledger/chain.ts';
import { createSyncManager, type SyncManager } from '../../actors/ledger/sync/syncManager.ts';
import { askVerb } from '../../bus/askVerb.ts';
import type { Bus } from '../../bus/bus.ts';
import { connectNats } from '../../bus/nats/transport.ts';
import type { SyncPeerRequest } from '../../protocol/ledger/verbs.ts';
import { verbs } from '../../protocol/verbs.ts';
import { createClock } from '../../runtime/clock/clock.ts';
import { createRandom } from '../../runtime/world/random.ts';
import { TestChain } from '../../simulation/ledger/testChain.ts';
import { openStore } from '../../storage/sqlite/store.ts';

export interface ChainOptions {
  readonly directory: string;
  /** The package.json from which the comparison libraries are resolved. */
  readonly comparisonManifest: string;
  readonly blocks: number;
}

const blockBytes = 1_024;

const filler = new Uint8Array(blockBytes).fill(0x5a);

/** Returns a distinct payload for each height. */
const createPayload = (height: number): Uint8Array => {
  const payload = filler.slice();
  new DataView(payload.buffer).setUint32(0, height);
  return payload;
};

// ── The bus ───────────────────────────────────────────────────────────────────

/** Topic of the message that announces a block. */
const newBlockTopic = 'bench.block';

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
    verbs,
    clock: createClock(),
    random: createRandom(),
    seed: seeds[node] ?? '',
  });

const createLink = (bus: Bus, suppliers: readonly string[]): PeerLink => ({
  discover: () => suppliers,
  ask: (peer, request, options) => askVerb(bus, peer, 'ledger.fetch', request, { ...options, format: 'cbor' }),
});

// ── Isochron ──────────────────────────────────────────────────────────────────

const chainName = 'bench';
const announcementGapMsMin = 10;
const bytesPerMb = 1_000_000;
const kilobyte = 1_024;

let chain: TestChain | undefined;
let manager: SyncManager | undefined;
let bus: Bus | undefined;
let onApplied = (_height: number): void => {};

/** Reads the system-wide monotonic clock, which is comparable between processes. */
const nowMs = (): number => Number(process.hrtime.bigint()) / 1e6;

const serveChain = async (options: ChainOptions & ConnectionOptions): Promise<void> => {
  mkdirSync(options.directory, { recursive: true });
  const servedChain = new TestChain({
    chain: chainName,
    hasState: false,
    store: openStore(join(options.directory, 'chain')),
  });
  servedChain.extend(options.blocks, createPayload);
  for (const name of options.suppliers) {
    bus = await connect(name, options);
    bus.answer('ledger.fetch', ({ from, payload }) =>
      servedChain.supplier.answer(`${name}:${from}`, payload as SyncPeerRequest),
    );
    await bus.flush();
  }
  chain = servedChain;
};

export interface SyncResult extends Timing {
  /** Fraction of the CPU time spent on peer selection. */
  readonly peerSelectionShare: number;
  readonly memoryMb: number;
}

/** The duration of a transfer, and the CPU time of the receiving process. */
export interface Timing {
  readonly seconds: number;
  readonly cpuSeconds: number;
}

const measure = async (work: () => Promise<void>): Promise<Timing> => {
  const startedMs = performance.now();
  const cpuBefore = process.cpuUsage();
  await work();
  const { user, system } = process.cpuUsage(cpuBefore);
  return { seconds: (performance.now() - startedMs) / 1_000, cpuSeconds: (user + system) / 1e6 };
};

const sync = async (
  options: ChainOptions & ConnectionOptions & { readonly isProfiled: boolean },
): Promise<SyncResult> => {
  mkdirSync(options.directory, { recursive: true });
  bus = await connect('client', options);
  const { validators } = new TestChain({ chain: chainName, hasState: false });
  const syncManager = await createSyncManager({
    chain: chainName,
    validators,
    link: createLink(bus, options.suppliers),
    store: join(options.directory, 'blocks'),
    onApplied: (appliedHeight) => onApplied(appliedHeight),
  });
  manager = syncManager;
  let peerSelectionShare = 0;
  const timing = await measure(async () => {
    if (options.isProfiled) peerSelectionShare = await profilePeerSelection(() => syncManager.startSync());
    else await syncManager.startSync();
  });
  const { height } = syncManager.context.blocks;
  if (height !== options.blocks) throw new Error(`only ${height} blocks were synced`);
  return { peerSelectionShare, ...timing, memoryMb: (process.resourceUsage().maxRSS * kilobyte) / bytesPerMb };
};

const requireChain = (): TestChain => {
  if (chain === undefined) throw new Error('this process is not serving a chain');
  return chain;
};

/** Creates and announces blocks one at a time. */
const announce = async (count: number): Promise<void> => {
  for (let i = 0; i < count; i++) {
    const { block, proof } = requireChain().extend(1, createPayload).announcement();
    bus?.tell('client', newBlockTopic, { atMs: nowMs(), block, proof }, { format: 'cbor' });
    await new Promise((resolve) =>
      setTimeout(resolve, announcementGapMsMin + 2 * announcementGapMsMin * Math.random()),
    );
  }
};

/** Returns the time in ms from the announcement of each block until it was on disk. */
const measureApplyDelays = async (count: number): Promise<readonly number[]> => {
  const delays: number[] = [];
  const pendingBlocks: { readonly height: number; readonly atMs: number }[] = [];
  const syncManager = manager as SyncManager;
  let height = syncManager.context.blocks.height;
  return new Promise((resolve) => {
    onApplied = (appliedHeight) => {
      while ((pendingBlocks[0]?.height ?? Number.POSITIVE_INFINITY) <= appliedHeight)
        delays.push(nowMs() - (pendingBlocks.shift()?.atMs ?? 0));
      if (delays.length >= count) resolve(delays);
    };
    bus?.receive(newBlockTopic, ({ payload }) => {
      const announcement = payload as BlockAnnouncement & { readonly atMs: number };
      pendingBlocks.push({ height: ++height, atMs: announcement.atMs });
      syncManager.noteNewBlock({ ...announcement, from: 'supplier-1' });
    });
  });
};

// ── CPU profiling ──

/** The source files that implement peer selection. */
const peerSelectionFiles = /\/actors\/ledger\/sync\/(peers|progress|bandwidth|monitor)\.ts$/;
const idleFrames = new Set(['(idle)', '(root)', '(program)']);

/** Maps a function in the bundle to its source file. */
const sourceFile = ({ url, lineNumber, columnNumber }: Runtime.CallFrame): string => {
  const entry = findSourceMap(url)?.findEntry(lineNumber, columnNumber);
  return entry !== undefined && 'originalSource' in entry ? entry.originalSource : url;
};

const profilePeerSelection = async (work: () => Promise<void>): Promise<number> => {
  const session = new Session();
  session.connect();
  await session.post('Profiler.enable');
  await session.post('Profiler.start');
  await work();
  const { profile } = await session.post('Profiler.stop');
  session.disconnect();
  const framesById = new Map(
    profile.nodes.map(({ id, callFrame }) => [
      id,
      {
        isIdle: idleFrames.has(callFrame.functionName),
        isPeerSelection: peerSelectionFiles.test(sourceFile(callFrame)),
      },
    ]),
  );
  let sampleCount = 0;
  let selectionSamples = 0;
  for (const id of profile.samples ?? []) {
    const frame = framesById.get(id);
    if (frame === undefined || frame.isIdle) continue;
    sampleCount++;
    if (frame.isPeerSelection) selectionSamples++;
  }
  return sampleCount === 0 ? 0 : selectionSamples / sampleCount;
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

const hypercoreBatchSize = 1_000;

const openCore = async ({ comparisonManifest, directory }: ChainOptions, key?: Buffer): Promise<Core> => {
  const hypercoreClass = createRequire(comparisonManifest)('hypercore') as Hypercore;
  const core = new hypercoreClass(directory, key);
  await core.ready();
  return core;
};

const connectCore = (core: Core, socket: Socket, { isInitiator }: { readonly isInitiator: boolean }): void => {
  socket.setNoDelay(true);
  // The receiving process is killed after each round, which resets the connection.
  socket.on('error', () => undefined);
  socket.pipe(core.replicate(isInitiator)).pipe(socket);
};

const serveHypercore = async (options: ChainOptions): Promise<{ readonly key: string; readonly port: number }> => {
  const core = await openCore(options);
  for (let offset = 0; offset < options.blocks; offset += hypercoreBatchSize) {
    const count = Math.min(hypercoreBatchSize, options.blocks - offset);
    await core.append(Array.from({ length: count }, (_, i) => createPayload(offset + i + 1)));
  }
  const server = createServer((socket) => connectCore(core, socket, { isInitiator: false }));
  await new Promise<void>((resolve) => server.listen(0, '127.0.0.1', resolve));
  return { key: core.key.toString('hex'), port: (server.address() as AddressInfo).port };
};

const syncHypercore = async (
  options: ChainOptions & { readonly key: string; readonly port: number },
): Promise<Timing> => {
  const core = await openCore(options, Buffer.from(options.key, 'hex'));
  const timing = await measure(async () => {
    connectCore(core, connectTcp(options.port, '127.0.0.1'), { isInitiator: true });
    while (core.length < options.blocks) await core.update({ wait: true });
    await core.download({ start: 0, end: options.blocks }).done();
  });
  const lastBlock = await (core as unknown as { get(index: number): Promise<Uint8Array> }).get(options.blocks - 1);
  if (lastBlock.length !== blockBytes) throw new Error('the last block was not replicated');
  return timing;
};

// ── Tasks ──

let applyDelays: Promise<readonly number[]> = Promise.resolve([]);

/** Resolves once the server knows the subscription, because a missed announcement would never be measured. */
const followAnnouncements = async (count: number): Promise<void> => {
  applyDelays = measureApplyDelays(count);
  await bus?.flush();
};

const tasks = {
  supply: serveChain,
  sync,
  announce,
  follow: followAnnouncements,
  collectDelays: () => applyDelays,
  supplyHypercore: serveHypercore,
  syncHypercore,
};
export type Tasks = typeof tasks;
export type Task = keyof Tasks;
export type ParticipantReply = { readonly result: unknown } | { readonly error: string };

process.on('message', async ({ task, options }: { readonly task: Task; readonly options: never }) => {
  const sendReply = (reply: ParticipantReply): void => void process.send?.(reply);
  try {
    sendReply({ result: await tasks[task](options) });
  } catch (error) {
    sendReply({ error: error instanceof Error ? (error.stack ?? error.message) : String(error) });
  }
});
