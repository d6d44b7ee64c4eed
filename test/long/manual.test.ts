/**
 * Runs the manual's commands for real and simulated clusters, and checks their output.
 * test/docs/manual.integration.test.ts covers the other pages.
 */
import { test } from 'vitest';
import { isQuick, pagesToRun, runPage } from '../support/runPage.ts';
import { sharedDirectory } from '../support/temporary.ts';

const directory = sharedDirectory();

test.each(pagesToRun().filter((page) => !isQuick(page)))('%s', (page) => runPage(page, directory));
