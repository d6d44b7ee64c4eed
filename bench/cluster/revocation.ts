/**
 * Measures the time from the start of `isochron replace` until every remaining validator, and an offline
 * verifier, reject the revoked member's token. The baseline is `isochron membership show`, which starts the same
 * process and reads the same membership without changing it.
 */
import { execFile, execFileSync } from 'node:child_process';
import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { promisify } from 'node:util';
import { askVerb } from '../../bus/askVerb.ts';
import { connectClient } from '../../client/client.ts';
import { askService } from '../../client/service.ts';
import type { TokenVerifier } from '../../client/tokenVerifier.ts';
import { ignoreIsochronError } from '../../protocol/errors.ts';
import type { MatReason } from '../../protocol/tokens/mats.ts';
import { type Bench, type BenchReport, describeMachine, figure } from '../report.ts';
import { cliMainPath, type RealCluster, startCluster } from './realCluster.ts';

const roundCount = 5;
const timeoutMs = 60_000;
const validators = ['validator-1', 'validator-2', 'validator-3'];

interface Rejection {
  readonly validatorsMs: number;
  readonly verifierMs: number;
}

const runCommand = ({ dir }: RealCluster, ...args: readonly string[]) =>
  promisify(execFile)(process.execPath, [cliMainPath, ...args, '--dir', dir, '--yes']);

/** Asks a validator through its local API, which does not depend on the servers that a revocation reloads. */
const verdictOf = async ({ dir }: RealCluster, validator: string, token: string): Promise<MatReason | undefined> =>
  (await askService(join(dir, 'nodes', validator), 'verify_mat_token', { token }).catch(ignoreIsochronError))?.reason;

const obtainValidToken = async (cluster: RealCluster, verifier: TokenVerifier): Promise<string> => {
  const grant = async () => {
    const epoch = (await cluster.epoch('validator-3'))?.epoch ?? 0;
    const reply = await askVerb(cluster.bus, 'validator-3', 'mat.grant', { device: 'device-1', epoch }).catch(
      ignoreIsochronError,
    );
    if (reply === undefined) return undefined;
    const verdicts = await Promise.all(validators.map((name) => verdictOf(cluster, name, reply.token)));
    return [...verdicts, verifier.verify(reply.token).reason].every((reason) => reason === 'ok')
      ? reply.token
      : undefined;
  };
  return cluster.waitFor('a valid token', grant, timeoutMs);
};

const measureRevocation = async (cluster: RealCluster, verifier: TokenVerifier, member: string): Promise<Rejection> => {
  const token = await obtainValidToken(cluster, verifier);
  const startMs = cluster.clock.elapsed();
  const timeRejection = async (judge: () => Promise<MatReason | undefined>): Promise<number> => {
    // `stale_view` does not count, because it ends when the state is fresh again.
    const isRejected = async () => !['ok', 'stale_view', undefined].includes(await judge()) || undefined;
    await cluster.waitFor(`the revocation of ${member}`, isRejected, timeoutMs);
    return cluster.clock.elapsed() - startMs;
  };
  const remaining = validators.filter((name) => name !== member);
  const [verifierMs, validatorTimes] = await Promise.all([
    timeRejection(async () => verifier.verify(token).reason),
    Promise.all(remaining.map((name) => timeRejection(() => verdictOf(cluster, name, token)))),
    runCommand(cluster, 'replace', member),
  ]);
  return { validatorsMs: Math.max(...validatorTimes), verifierMs };
};

const measure = async (cluster: RealCluster, logProgress: (line: string) => void): Promise<BenchReport['figures']> => {
  const client = await connectClient({ login: cluster.dir, startOffline: true });
  try {
    const verifier = await client.tokenVerifier();
    const baselineTimes: number[] = [];
    const rejections = { device: [] as Rejection[], validator: [] as Rejection[] };
    for (let round = 0; round < roundCount; round++) {
      for (const role of ['device', 'validator'] as const) {
        rejections[role].push(await measureRevocation(cluster, verifier, `${role}-1`));
        logProgress(`${role}: ${JSON.stringify(rejections[role].at(-1))}`);
      }
      await obtainValidToken(cluster, verifier);
      const startMs = cluster.clock.elapsed();
      await runCommand(cluster, 'membership', 'show');
      baselineTimes.push(cluster.clock.elapsed() - startMs);
    }
    const figures = Object.entries(rejections).flatMap(([role, samples]) => [
      [
        `a ${role} rejected by every validator`,
        figure(
          'ms',
          samples.map(({ validatorsMs }) => validatorsMs),
        ),
      ] as const,
      [
        `a ${role} rejected by an offline verifier`,
        figure(
          'ms',
          samples.map(({ verifierMs }) => verifierMs),
        ),
      ] as const,
    ]);
    return { 'membership show, for comparison': figure('ms', baselineTimes), ...Object.fromEntries(figures) };
  } finally {
    await client.close();
  }
};

export const revocationBench: Bench = {
  run: async (_args, logProgress): Promise<BenchReport> => {
    const root = mkdtempSync(join(tmpdir(), 'isochron-bench-'));
    const dir = join(root, 'bench');
    // The long epoch keeps tokens from expiring during a measurement.
    execFileSync(process.execPath, [cliMainPath, 'init', dir, '--validators', '3', '--epoch-duration', '1h']);
    const cluster = await startCluster(dir);
    try {
      return {
        name: 'revocation',
        machine: describeMachine({}),
        figures: await measure(cluster, logProgress),
        bars: [],
      };
    } finally {
      await cluster.stop();
      rmSync(root, { recursive: true, force: true });
    }
  },
};
