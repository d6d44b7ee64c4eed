/**
 * `bench -- ledger` measures how fast a node syncs a chain of 1 KiB blocks from another process over NATS and writes it
 * to disk. The baseline is hypercore over TCP. `--blocks <count>` sets the chain length.
 */

import { type ChildProcess, fork } from 'node:child_process';
import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { fileURLToPath } from 'node:url';
import { nkeys } from 'nats';
import { natsConfig } from '../../bus/nats/serverConfig.ts';
import { startNatsServer } from '../../cluster/host/servers/natsServer.ts';
import { createClock } from '../../runtime/clock/clock.ts';
import {
  type Bench,
  BenchError,
  type BenchReport,
  checkThreshold,
  describeMachine,
  figure,
  findComparisonManifest,
  median,
  parseCountOption,
  quantile,
} from '../report.ts';
import type { ParticipantReply, Task, Tasks, Timing } from './participant.ts';

const cluster = 'bench';
const servingPeers = ['supplier-1', 'supplier-2', 'supplier-3'] as const;
const blocksDefault = 100_000;
/** hypercore is much slower, so it is measured with fewer blocks. */
const hypercoreBlocksMax = 20_000;
const rounds = 3;
/** No round starts after this time, so that the benchmark also finishes on a busy machine. */
const roundsDeadlineMs = 60_000;
const announcedBlockCount = 300;

const startServer = async (directory: string) => {
  const seeds: Record<string, string> = {};
  const users = [...servingPeers, 'client'].map((name) => {
    const pair = nkeys.createUser();
    seeds[name] = new TextDecoder().decode(pair.getSeed());
    return { name, role: 'validator' as const, natsKey: pair.getPublicKey() };
  });
  const config = natsConfig({ cluster, users, storeDirectory: join(directory, 'jetstream'), port: -1 });
  const server = await startNatsServer({ directory, config, clock: createClock() });
  return { server, seeds };
};

const script = fileURLToPath(new URL(`./participant${import.meta.url.slice(-3)}`, import.meta.url));

/** A handle to a participant process. */
class Participant {
  readonly #process: ChildProcess = fork(script, { execArgv: ['--enable-source-maps'] });

  /**
   * Runs a task in the process.
   * @throws BenchError if the task fails or the process exits
   */
  runTask<T extends Task>(task: T, options: Parameters<Tasks[T]>[0]): Promise<Awaited<ReturnType<Tasks[T]>>> {
    return new Promise((resolve, reject) => {
      const onExit = (code: number | null): void =>
        reject(new BenchError(`the process for ${task} exited with code ${code}`));
      this.#process.once('exit', onExit);
      this.#process.once('message', (reply: ParticipantReply) => {
        this.#process.off('exit', onExit);
        if ('error' in reply) reject(new BenchError(`${task}: ${reply.error}`));
        else resolve(reply.result as Awaited<ReturnType<Tasks[T]>>);
      });
      this.#process.send({ task, options });
    });
  }

  close(): void {
    this.#process.removeAllListeners('exit');
    this.#process.kill('SIGKILL');
  }
}

export const ledgerBench: Bench = {
  run: async (args, logProgress) => {
    const blocks = parseCountOption(args, '--blocks', blocksDefault);
    const comparisonManifest = findComparisonManifest();
    const directory = mkdtempSync(join(tmpdir(), 'isochron-bench-'));
    const { server, seeds } = await startServer(directory);
    const options = {
      cluster,
      suppliers: servingPeers,
      server: `127.0.0.1:${server.port}`,
      seeds,
      comparisonManifest,
      blocks,
    };
    const hypercoreOptions = { comparisonManifest, blocks: Math.min(blocks, hypercoreBlocksMax) };
    const participants: Participant[] = [];
    const startParticipant = (): Participant => {
      participants.push(new Participant());
      return participants.at(-1) as Participant;
    };
    const isochron: Timing[] = [];
    const hypercore: Timing[] = [];
    const memory: number[] = [];
    const startedMs = performance.now();
    try {
      const supplier = startParticipant();
      const hypercoreServer = startParticipant();
      await supplier.runTask('supply', { ...options, directory: join(directory, 'supplier') });
      const core = await hypercoreServer.runTask('supplyHypercore', {
        ...hypercoreOptions,
        directory: join(directory, 'core'),
      });
      /** Syncs the whole chain into an empty directory, in a new process. */
      const sync = async ({ isProfiled }: { readonly isProfiled: boolean }) => {
        const client = startParticipant();
        const clientDirectory = join(directory, `client-${participants.length}`);
        const syncResult = await client.runTask('sync', { ...options, directory: clientDirectory, isProfiled });
        return { ...syncResult, client, end: () => disposeClient(client, clientDirectory) };
      };
      const disposeClient = (client: Participant, clientDirectory: string): void => {
        client.close();
        rmSync(clientDirectory, { recursive: true, force: true });
      };
      const profiledSync = await sync({ isProfiled: true });
      profiledSync.end();
      while (isochron.length === 0 || (isochron.length < rounds && performance.now() - startedMs < roundsDeadlineMs)) {
        const syncResult = await sync({ isProfiled: false });
        syncResult.end();
        isochron.push(timingPerBlock(syncResult, blocks));
        memory.push(syncResult.memoryMb);
        const client = startParticipant();
        const clientDirectory = join(directory, `copy-${participants.length}`);
        const hypercoreTiming = await client.runTask('syncHypercore', {
          ...hypercoreOptions,
          ...core,
          directory: clientDirectory,
        });
        hypercore.push(timingPerBlock(hypercoreTiming, hypercoreOptions.blocks));
        disposeClient(client, clientDirectory);
        const lastRate = (timings: readonly Timing[]): number => Math.round(1 / (timings.at(-1)?.seconds ?? 0));
        logProgress(`round ${isochron.length}/${rounds}: ${lastRate(isochron)}/s, hypercore ${lastRate(hypercore)}/s`);
      }
      const { client } = await sync({ isProfiled: false });
      await client.runTask('follow', announcedBlockCount);
      await supplier.runTask('announce', announcedBlockCount);
      return buildLedgerReport(blocks, {
        isochron,
        hypercore,
        memory,
        delays: await client.runTask('collectDelays', undefined),
        peerSelectionShare: profiledSync.peerSelectionShare,
      });
    } finally {
      for (const participant of participants) participant.close();
      await server.stop();
      rmSync(directory, { recursive: true, force: true });
    }
  },
};

const timingPerBlock = ({ seconds, cpuSeconds }: Timing, blocks: number): Timing => ({
  seconds: seconds / blocks,
  cpuSeconds: cpuSeconds / blocks,
});

interface Measurements {
  /** The time per block in each round. */
  readonly isochron: readonly Timing[];
  readonly hypercore: readonly Timing[];
  readonly memory: readonly number[];
  readonly delays: readonly number[];
  readonly peerSelectionShare: number;
}

const buildLedgerReport = (
  blocks: number,
  { isochron, hypercore, memory, delays, peerSelectionShare }: Measurements,
): BenchReport => {
  const rate = (timings: readonly Timing[]) => timings.map(({ seconds }) => 1 / seconds);
  const cpuMicros = (timings: readonly Timing[]) => timings.map(({ cpuSeconds }) => 1e6 * cpuSeconds);
  const speedup = median(isochron.map(({ seconds }, i) => (hypercore[i]?.seconds ?? Number.NaN) / seconds));
  return {
    name: 'ledger',
    machine: describeMachine({ blocks: String(blocks) }),
    figures: {
      'blocks of 1 KiB on disk': figure('/s', rate(isochron)),
      'blocks of 1 KiB on disk, hypercore': figure('/s', rate(hypercore)),
      'CPU time of a block': figure('µs', cpuMicros(isochron)),
      'CPU time of a block, hypercore': figure('µs', cpuMicros(hypercore)),
      'from announcement to disk': figure('ms', delays),
      'memory of the process': figure('MB', memory),
    },
    bars: [
      checkThreshold('blocks on disk', median(rate(isochron)), '/s', '>=', 80_000),
      checkThreshold('blocks on disk / hypercore', speedup, '×', '>=', 11),
      checkThreshold('choosing, assigning and scoring peers', 100 * peerSelectionShare, '% of the time', '<=', 5),
      checkThreshold('from announcement to disk, p50', quantile(delays, 0.5), 'ms', '<=', 5),
      checkThreshold('from announcement to disk, p99', quantile(delays, 0.99), 'ms', '<=', 25),
      checkThreshold('memory', Math.max(...memory), 'MB', '<=', 400),
    ],
  };
};
