/**
 * Runs the README, the first-cluster tutorial and every page that needs no cluster. test/long/manual.test.ts runs the
 * remaining pages.
 */
// @module-tag slow
import { test } from 'vitest';
import { isQuick, pagesToRun, runPage } from '../support/runPage.ts';
import { sharedDirectory } from '../support/temporary.ts';

/** Concurrent tests cannot use per-test temporary directories, so they share this one. */
const directory = sharedDirectory();

test.concurrent.each(pagesToRun().filter(isQuick))('%s', (page) => runPage(page, directory));
