/**
 * A reporter that prints only failures, the totals, and which tests were skipped and why.
 *
 * If `EXPECTED_SKIPS` is set, as in CI, it lists the prerequisites that may be missing. Any other skip fails the run.
 */
import { Writable } from 'node:stream';
import { DefaultReporter, type TestCase, type TestModule, type Vitest } from 'vitest/node';
import { isInTier } from './tiers.ts';

const shownOutputLines = 100;

interface Skip {
  readonly prerequisite: string | undefined;
  readonly reason: string;
  readonly file: string;
}

const describeSkip = (test: TestCase): Skip => {
  const missing = test.project.config.tags.find(({ name, skip }) => skip && test.tags.includes(name));
  const result = test.result();
  const note = result.state === 'skipped' ? result.note : undefined;
  return {
    prerequisite: missing?.name,
    reason: missing?.description ?? note ?? 'a setup hook failed, or the test gave no reason',
    file: test.module.relativeModuleId,
  };
};

const describeFailure = (test: TestCase): string => {
  const reason = test.result().errors?.[0]?.message?.split('\n')[0];
  return `Failed: ${test.module.relativeModuleId} > ${test.fullName}: ${reason}`;
};

const countTests = (count: number): string => `${count} ${count === 1 ? 'test' : 'tests'}`;

export class BriefReporter extends DefaultReporter {
  readonly #mode: string;
  #workerOutput = '';

  constructor(mode: string) {
    super({ silent: 'passed-only' });
    this.#mode = mode;
  }

  override onInit(vitest: Vitest): void {
    super.onInit(vitest);
    // Tests crash actors and processes on purpose. Their messages bypass `console`, and Vitest pipes them to this stream.
    vitest.logger.errorStream = new Writable({
      write: (chunk, _encoding, done) => {
        this.#workerOutput += chunk;
        done();
      },
    });
  }

  override printTestModule(module: TestModule): void {
    if (module.state() === 'failed') super.printTestModule(module);
  }

  override printTestCase(moduleState: ReturnType<TestModule['state']>, test: TestCase): void {
    if (test.result().state === 'failed') super.printTestCase(moduleState, test);
  }

  /** Replaces Vitest's totals, which count the other tier's tests as skipped. */
  override reportTestSummary(_files: unknown, errors: readonly unknown[]): void {
    const modules = this.ctx.state.getTestModules();
    const selected = modules.flatMap((module) => [...module.children.allTests()]).filter(this.#isSelected);
    const withState = (state: string) => selected.filter((test) => test.result().state === state);
    const brokenSuites = modules
      .flatMap((module) => [module, ...module.children.allSuites()])
      .filter((suite) => suite.errors().length > 0);
    const skips = withState('skipped').map(describeSkip);
    const failures = withState('failed').length + brokenSuites.length + errors.length;

    if (failures > 0) this.#printWorkerOutput();
    this.#printSkips(skips);
    this.#rejectUnexpected(skips);
    // Repeat the failures, because CI services often keep only the end of the output.
    for (const test of withState('failed')) this.log(describeFailure(test));
    this.log(`Ran ${modules.length} test files in ${Math.round((this.end - this.start) / 1_000)} s.`);
    this.log(`${withState('passed').length} passed, ${failures} failed, ${skips.length} skipped`);
  }

  readonly #isSelected = (test: TestCase): boolean => {
    const matchesName = this.ctx.config.testNamePattern?.test(test.fullName.replaceAll(' > ', ' ')) ?? true;
    return matchesName && isInTier(this.#mode, test.tags);
  };

  #printWorkerOutput(): void {
    if (this.#workerOutput === '') return;
    this.log('The last lines of standard error from all tests, including those that crash on purpose:');
    this.log(this.#workerOutput.split('\n').slice(-shownOutputLines).join('\n'));
  }

  #printSkips(skips: readonly Skip[]): void {
    for (const reason of new Set(skips.map((skip) => skip.reason))) {
      const files = skips.filter((skip) => skip.reason === reason).map((skip) => skip.file);
      this.log(`Skipped ${countTests(files.length)}: ${reason}`);
      for (const file of new Set(files.sort())) this.log(`  ${file}`);
      this.log();
    }
  }

  #rejectUnexpected(skips: readonly Skip[]): void {
    const expected = process.env.EXPECTED_SKIPS?.split(',');
    if (expected === undefined) return;
    const unexpected = skips.filter(
      ({ prerequisite }) => prerequisite === undefined || !expected.includes(prerequisite),
    );
    if (unexpected.length === 0) return;
    this.log(`The run failed, because it skipped ${countTests(unexpected.length)} that EXPECTED_SKIPS does not allow.`);
    process.exitCode = 1;
  }
}
