/** Temporary directories that are removed after a test or a test file. */
import { mkdtempSync, realpathSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterAll, onTestFinished } from 'vitest';

/** A cleanup hook: `onTestFinished`, or `afterAll` for resources that all tests in a file share. */
export type CleanupHook = (cleanup: () => void | Promise<void>) => void;

/** Creates a temporary directory whose path has no symbolic links. */
export const temporaryDirectory = (registerCleanup: CleanupHook = onTestFinished): string => {
  const dir = mkdtempSync(join(realpathSync(tmpdir()), 'isochron-test-'));
  registerCleanup(() => rmSync(dir, { recursive: true, force: true }));
  return dir;
};

/** Creates a directory that all tests in a file share. Call it outside the tests. */
export const sharedDirectory = (): string => temporaryDirectory(afterAll);
