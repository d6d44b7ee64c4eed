/**
 * Measures membership changes: the time to verify a snapshot of 1,000 members, and the time until 30 real nodes have
 * adopted a snapshot that was pushed to one of them.
 */
import { execFileSync } from 'node:child_process';
import { mkdtempSync, readFileSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { askVerb } from '../../bus/askVerb.ts';
import { cliMainFile } from '../../cluster/commandText.ts';
import { clusterPaths, readClusterFiles, readClusterMembership, readNkey } from '../../cluster/files/clusterFiles.ts';
import { signNextMembership } from '../../cluster/files/nextMembership.ts';
import type { VerifiedMembership } from '../../cluster/membership/heldMembership.ts';
import { readSite } from '../../cluster/membership/undelivered.ts';
import { generateClusterMaterial } from '../../protocol/material.ts';
import { planChange } from '../../protocol/membership/plan.ts';
import { verifySnapshot } from '../../protocol/membership/verify.ts';
import { createRandom } from '../../runtime/world/random.ts';
import { type Bench, type BenchReport, checkThreshold, describeMachine, figure, median, quantile } from '../report.ts';
import { type RealCluster, startCluster } from './realCluster.ts';

const memberCount = 1_000;
const verificationCount = 60;
const validatorCount = 3;
const deviceCount = 27;
const pushCount = 20;
const adoptionTimeoutMs = 20_000;

/** Returns the duration of each verification in ms. The first third is discarded as warm-up. */
const measureVerification = async (): Promise<readonly number[]> => {
  const random = createRandom();
  const { membership, system } = await generateClusterMaterial({
    cluster: 'bench',
    validators: validatorCount,
    devices: memberCount - validatorCount,
    genesisMs: 0,
    deltaTMs: 1_000,
    random: (length) => random.bytes(length),
  });
  const samples = Array.from({ length: verificationCount }, () => {
    const startMs = performance.now();
    verifySnapshot(membership, { systemKey: system.publicKey, clusterId: 'bench' });
    return performance.now() - startMs;
  });
  return samples.slice(verificationCount / 3);
};

/** Reads from the logs when each node adopted the snapshot `seq`. */
const adoptionTimes = ({ dir, nodes }: RealCluster, seq: number): readonly number[] =>
  nodes.flatMap((name) => {
    const log = readFileSync(join(clusterPaths(dir).logs, `${name}.ndjson`), 'utf8');
    const line = log
      .split('\n')
      .find((text) => text.includes('"membership_changed"') && text.includes(`"seq":${seq},`));
    return line === undefined ? [] : [Number((JSON.parse(line) as { readonly time: number }).time)];
  });

/** Pushes a snapshot, and returns the time in ms until each node adopted it. */
const pushSnapshot = async (
  cluster: RealCluster,
  { envelope, snapshot }: VerifiedMembership,
): Promise<readonly number[]> => {
  const startMs = cluster.clock.now();
  await askVerb(cluster.bus, 'validator-1', 'membership.push', { envelope, by: 'bench' });
  const allAdoptionTimes = async () => {
    const times = adoptionTimes(cluster, snapshot.seq);
    return times.length === cluster.nodes.length ? times : undefined;
  };
  return (await cluster.waitFor(`snapshot ${snapshot.seq} on all nodes`, allAdoptionTimes, adoptionTimeoutMs)).map(
    (time) => time - startMs,
  );
};

const measureSnapshotPropagation = async (logProgress: (line: string) => void): Promise<readonly number[]> => {
  const root = mkdtempSync(join(tmpdir(), 'isochron-bench-'));
  const dir = join(root, 'bench');
  execFileSync(process.execPath, [
    cliMainFile,
    'init',
    dir,
    '--validators',
    `${validatorCount}`,
    '--devices',
    `${deviceCount}`,
  ]);
  const cluster = await startCluster(dir);
  try {
    const samples: number[] = [];
    const files = readClusterFiles(dir);
    const admin = readNkey(clusterPaths(dir).key('admin'));
    // Read the directory only once, because it may be updated after the nodes have adopted a snapshot.
    let membership = readClusterMembership(files);
    for (let push = 0; push < pushCount; push++) {
      const plan = planChange(membership.snapshot, { type: 'reissueCertificates' }, readSite(files));
      membership = signNextMembership(
        { files, currentMembership: membership, admin, nowMs: cluster.clock.now() },
        plan,
      );
      const times = await pushSnapshot(cluster, membership);
      logProgress(`the last of ${times.length} nodes after ${Math.round(Math.max(...times))} ms`);
      samples.push(...times);
    }
    return samples;
  } finally {
    await cluster.stop();
    rmSync(root, { recursive: true, force: true });
  }
};

export const membershipBench: Bench = {
  run: async (_args, logProgress): Promise<BenchReport> => {
    const verificationTimes = await measureVerification();
    const adoptionDelays = await measureSnapshotPropagation(logProgress);
    return {
      name: 'membership',
      machine: describeMachine({}),
      figures: {
        'a snapshot of 1 000 members verified': figure('ms', verificationTimes),
        'a new snapshot adopted by 30 nodes': figure('ms', adoptionDelays),
      },
      bars: [
        checkThreshold('a snapshot of 1 000 members verified', median(verificationTimes), 'ms', '<=', 10),
        checkThreshold('a new snapshot adopted by 30 nodes, p99', quantile(adoptionDelays, 0.99), 'ms', '<=', 2_000),
      ],
    };
  },
};
