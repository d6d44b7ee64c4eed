/** Tests that `up` restarts hung or frozen node processes and nats-servers. */
// @module-tag slow
import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { fileURLToPath } from 'node:url';
import { afterAll, beforeAll, describe, expect, it } from 'vitest';
import { makeCluster } from '../../../cluster/files/makeCluster.ts';
import { loadCluster } from '../../../cluster/files/readCluster.ts';
import { LogFile } from '../../../cluster/host/logFiles.ts';
import { startNatsCluster } from '../../../cluster/host/natsCluster.ts';
import { defineNodeProcess } from '../../../cluster/host/nodeProcess.ts';
import { type RunningCluster, waitForAgreement } from '../../../cluster/host/runningCluster.ts';
import { createClock, createMetrics, type ExitReason, type TreeNode } from '../../../index.ts';
import { createRandom } from '../../../runtime/world/random.ts';
import { createSharedCli } from '../../support/cli.ts';
import { freeze } from '../../support/faults/processes.ts';
import { requireNatsServer } from '../../support/servers/natsServer.ts';
import { reservePorts } from '../../support/servers/ports.ts';
import { temporaryDirectory } from '../../support/temporary.ts';
import { until } from '../../support/until.ts';

const clock = createClock();
const random = createRandom();
const env = { PATH: process.env.PATH, NATS_SERVER_BIN: process.env.NATS_SERVER_BIN };
/** The hang timeout for these tests. Nodes send a heartbeat every second. */
const hungAfterMs = 5_000;

const linesOf = (file: string): readonly Record<string, unknown>[] =>
  readFileSync(file, 'utf8')
    .trim()
    .split('\n')
    .map((line) => JSON.parse(line));

describe('a node whose event loop hangs', () => {
  it('exits as hung, and the exit reason and its log name the cause', async () => {
    const directory = temporaryDirectory();
    const log = new LogFile(directory, 'node-1', clock);
    let isReady = false;
    const program = defineNodeProcess({
      name: 'node-1',
      dir: '/nowhere',
      nats: 'nats://127.0.0.1:4222',
      clock,
      env,
      log,
      onReady: () => {
        isReady = true;
      },
      onFailedStart: () => undefined,
      file: fileURLToPath(new URL('../../support/runtime/isolatedParent.mjs', import.meta.url)),
    });
    const reason = await new Promise<ExitReason>((exited) => program.start({ started: () => undefined, exited }, 1));
    const held = { actor: 'node-1/doer', state: 'idle', event: 'do' };
    expect(isReady).toBe(true);
    expect(reason).toEqual({ type: 'hung', at: held });
    await log.close();
    expect(linesOf(join(directory, 'node-1.ndjson'))).toEqual([
      {
        level: 'error',
        time: expect.any(Number),
        node: 'node-1',
        action: 'loop_hung',
        ...held,
        heldMs: expect.any(Number),
      },
    ]);
  });
});

describe('a cluster in which a node and the nats-server were frozen', () => {
  const cli = createSharedCli();
  let cluster: RunningCluster;
  const frozen = ['device-1', 'nats-server'];
  let before: readonly (TreeNode | undefined)[];

  const unitOf = (id: string): TreeNode | undefined => cluster.tree().children.find((unit) => unit.id === id);
  const agreement = () => waitForAgreement(cluster.bus, cluster.nodes, clock, AbortSignal.timeout(40_000));
  const shown = (...words: readonly string[]) =>
    cli.call(...words, '--dir', cluster.dir, ...(cluster.nats === null ? [] : ['--nats', cluster.nats]));

  beforeAll(async () => {
    requireNatsServer();
    const [port = 0, websocketPort = 0] = await reservePorts(2);
    const dir = join(cli.root, 'lab');
    const nats = { url: `nats://127.0.0.1:${port}`, websocketPort };
    await makeCluster({ dir, validators: 2, devices: 1, preset: 'lab', nats }, clock, random);
    const whole = await loadCluster(dir);
    cluster = await startNatsCluster({
      loadedCluster: whole,
      clock,
      random,
      env,
      metrics: createMetrics(),
      hungAfterMs,
    });
    await cluster.started;
    await agreement();
    before = frozen.map(unitOf);
    freeze(...before.map((unit) => unit?.pid));
    // A node agrees on the epoch before all of its actors are up, and the CLI shows it as starting until then.
    const isBack = (id: string) => unitOf(id)?.incarnation === 2 && unitOf(id)?.state === 'running';
    await until('both to be back', () => frozen.every(isBack) || undefined);
  });
  afterAll(() => cluster?.stop());

  it('restarts both as new processes and converges again', async () => {
    await agreement();
    for (const [index, id] of frozen.entries()) {
      expect(unitOf(id)).toMatchObject({ status: 'running', restarts: 1, incarnation: 2, lastExit: { type: 'hung' } });
      expect(unitOf(id)?.pid).not.toBe(before[index]?.pid);
    }
    expect(unitOf('validator-1')).toMatchObject({ restarts: 0, incarnation: 1 });
    expect(unitOf('validator-2')).toMatchObject({ restarts: 0, incarnation: 1 });
  });

  it('shows in the CLI that they were hung', async () => {
    const [tree, ps, logs] = await Promise.all([shown('tree'), shown('ps', '--json'), shown('logs', '--json')]);
    for (const id of frozen) {
      expect(tree.stdout).toMatch(new RegExp(`${id}  running  restarts 1  last exit: hung`));
      expect(logs.stdout).toMatch(new RegExp(`"unit_exited","unit":"${id}","reason":"hung","next":"restart"`));
      expect(logs.stdout).toMatch(new RegExp(`"node":"${id}","action":"process_silent","heldMs":`));
    }
    const { units } = JSON.parse(ps.stdout) as { readonly units: readonly Record<string, unknown>[] };
    expect(units.find(({ id }) => id === 'device-1')).toMatchObject({ restarts: 1, lastExit: 'hung' });
  });
});
