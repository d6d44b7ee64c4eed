/** Runs an application that is installed from the tarball under every supported toolchain. */
import { beforeAll, test } from 'vitest';
import { sharedDirectory } from '../support/temporary.ts';
import { expectApplicationToRun, installFromRegistry, toolchains } from '../support/toolchains.ts';

const project = sharedDirectory();

beforeAll(() => installFromRegistry(project, ['xstate@5', 'tsx@4', 'vitest@4', 'jest@30', 'bun@1', 'deno@2']));

test.each(Object.entries(toolchains))('the application runs under %s', (_name, toolchain) =>
  expectApplicationToRun(project, toolchain),
);
