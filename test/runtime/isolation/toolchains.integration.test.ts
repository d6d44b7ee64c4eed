/** The rows of the toolchain matrix that need no download. test/long/toolchains.test.ts has all rows. */
// @module-tag slow
import { beforeAll, test } from 'vitest';
import { sharedDirectory } from '../../support/temporary.ts';
import { expectApplicationToRun, installOffline, quickToolchains } from '../../support/toolchains.ts';

const project = sharedDirectory();

beforeAll(() => installOffline(project));

test.each(Object.entries(quickToolchains))('the packed application runs under %s', (_name, toolchain) =>
  expectApplicationToRun(project, toolchain),
);
