/** Launches a real browser for the web UI tests. */
import { type Browser, chromium } from 'playwright-core';
import { expect } from 'vitest';
import { findChromium } from '../../../scripts/chromium.ts';

const requireChromium = (): string => {
  const path = findChromium();
  if (path === undefined) throw new Error('Chromium was not found; run node scripts/ensure-chromium.mjs to install it');
  return path;
};

/**
 * Launches Chromium with background networking disabled, so that every request comes from the page. An uncaught error
 * or an unhandled rejection in any of its pages fails the running test.
 */
export const openBrowser = async (): Promise<Browser> => {
  const browser = await chromium.launch({
    executablePath: requireChromium(),
    args: ['--disable-quic', '--disable-background-networking', '--disable-component-update', '--disable-sync'],
  });
  browser.on('context', (context) =>
    context.on('weberror', (report) => expect.soft(report.error(), 'uncaught error in the page').toBeUndefined()),
  );
  return browser;
};
