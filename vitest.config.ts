/**
 * The test projects: `conventions` (repository conventions), `unit` (virtual time and in-memory transports), `integration`
 * (real nats-servers and processes) and `long` (soak tests). CONTRIBUTING.md explains the tiers and tags.
 */
import { availableParallelism } from 'node:os';
import { join } from 'node:path';
import { defineConfig } from 'vitest/config';
import { BaseSequencer, type TestSpecification } from 'vitest/node';
import { embedScripts } from './scripts/embed.mjs';
import { prerequisiteTags } from './test/support/runner/prerequisites.ts';
import { productFromBuild } from './test/support/runner/productFromBuild.ts';
import { BriefReporter } from './test/support/runner/reporter.ts';
import { slowTag, tierOptions } from './test/support/runner/tiers.ts';

const root = import.meta.dirname;

const unitTimeoutMs = 30_000;
/** The longest integration and slow tests take half a minute, and must still pass on a machine ten times slower. */
const slowTimeoutMs = 300_000;
const longTimeoutMs = 10_800_000;
/** Vitest's default of one second is too short to wait for a process. */
const pollTimeoutMs = 40_000;

/** In these modes, tests import the product from `dist/`. */
const distModes = ['quick', 'full', 'built'];

/** `XSTATE` selects another installation of XState to test against (test/long/newestXstate.test.ts). */
const alias = process.env.XSTATE === undefined ? {} : { xstate: process.env.XSTATE };

/** Small files that take long to run. Without recorded durations, Vitest orders files by size and starts these late. */
const slowTestFilePattern =
  /\/(chaos|erasure|keyed|manual|members|quickStart|keyed\.takeover|servers|tour)\.integration\.|actors\.simulation\.|\/long\/(actorCrashes|deliveryLiveness|manual|otp)\./;

/** These long tests must keep up with real time, so no other test runs beside them. */
const realTimeTests = 'test/long/{gnuRadio,mixedDeployment,rollingDeploy,singleton}.test.ts';

/** This test counts heap objects, which takes ten times as long after other files have run in the same worker. */
const heapTestPattern = /\/dynamicChildren\.test\.ts$/;

/** Starts the longest files of each project first, so that none of them runs alone at the end. */
class LongestFirst extends BaseSequencer {
  override async sort(files: TestSpecification[]): Promise<TestSpecification[]> {
    const rank = ({ moduleId }: TestSpecification): number =>
      slowTestFilePattern.test(moduleId) || heapTestPattern.test(moduleId) ? 0 : 1;
    // Keep each project's files together, because Vitest reuses a worker only within a project.
    return (await super.sort(files)).sort((a, b) => a.project.name.localeCompare(b.project.name) || rank(a) - rank(b));
  }
}

export default defineConfig(async ({ mode }) => {
  // `npm test` downloads a missing nats-server at this point, so that the test reporter can explain a failed download.
  const tags = [
    { ...slowTag, timeout: slowTimeoutMs },
    ...(await prerequisiteTags({ mayDownloadServer: mode === 'quick' })),
  ];
  const tier = tierOptions(mode, root);
  const project = (name: string, include: string, timeoutMs: number, options: object) => ({
    plugins: [embedScripts(), distModes.includes(mode) && productFromBuild()],
    test: {
      name,
      include: [include],
      testTimeout: timeoutMs,
      hookTimeout: timeoutMs,
      expect: { poll: { timeout: pollTimeoutMs } },
      tags,
      // Test files share imported modules, because reloading them would take longer than many files run.
      isolate: false,
      ...options,
    },
  });
  // Even unit tests wait for the disk, so one extra worker keeps the cores busy.
  const unitWorkerOptions = { maxWorkers: availableParallelism() + 1 };
  // Integration tests mostly wait for other processes. The few in the quick tier share the unit tests' workers.
  const integrationWorkerOptions =
    mode === 'quick' ? unitWorkerOptions : { maxWorkers: 4, sequence: { groupOrder: 1 } };

  return {
    test: {
      sequence: { sequencer: LongestFirst },
      ...(distModes.includes(mode) && { reporters: [new BriefReporter(mode)] }),
      projects: [
        project('unit', 'test/**/*.test.ts', unitTimeoutMs, {
          ...tier,
          ...unitWorkerOptions,
          exclude: ['test/{conventions,long}/**', '**/*.integration.test.ts', ...tier.exclude],
          setupFiles: ['test/support/seed.ts', 'test/support/runner/hangWatchdog.ts'],
          // Simulations allocate many short-lived objects, which a larger young generation collects more cheaply.
          execArgv: ['--max-semi-space-size=64'],
          alias,
        }),
        project('integration', 'test/**/*.integration.test.ts', slowTimeoutMs, {
          ...tier,
          ...integrationWorkerOptions,
          // Limit concurrent tests, because their processes could starve other tests of CPU and trip leases or
          // watchdogs.
          maxConcurrency: 2,
          // Tests start hundreds of processes, and the compile cache of Node 22 and later saves a seventh of their time.
          env: { NODE_COMPILE_CACHE: join(root, 'node_modules/.cache/node') },
        }),
        // One worker is enough, because starting a second one takes longer than these tests.
        project('conventions', 'test/conventions/**/*.test.ts', unitTimeoutMs, {
          pool: 'threads',
          maxWorkers: 1,
          sequence: { groupOrder: 2 },
        }),
        project('long', 'test/long/**/*.test.ts', longTimeoutMs, {
          exclude: [realTimeTests],
          isolate: true,
          maxWorkers: 2,
          sequence: { groupOrder: 3 },
        }),
        project('long-alone', realTimeTests, longTimeoutMs, {
          isolate: true,
          fileParallelism: false,
          sequence: { groupOrder: 4 },
        }),
      ],
    },
  };
});
