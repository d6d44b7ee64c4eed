/** Runs the cases of the OTP suite, which are the same for every isolation. */
import { describe, test } from 'vitest';
import type { Isolation } from '../../runtime/core/child/child.ts';
import { Harness } from './harness.ts';

/** Cases by title. A title is the case's name in OTP's suite, or our own, followed by a description. */
export type Cases = Readonly<Record<string, (harness: Harness) => Promise<void>>>;

/** Registers the cases as tests. Each one must leave nothing running. */
export const testCases = (isolation: Isolation, sections: Readonly<Record<string, Cases>>): void =>
  describe.each(Object.entries(sections))(`OTP, ${isolation}: %s`, (_title, cases) => {
    test.for(Object.entries(cases))('%s', async ([, run], { onTestFinished }) => {
      const harness = new Harness(isolation);
      onTestFinished(() => harness.close());
      await run(harness);
    });
  });
