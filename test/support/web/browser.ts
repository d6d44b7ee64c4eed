/** Launches a real browser for the web UI tests. */
import { type Browser, chromium } from 'playwright-core';
import { findChromium } from '../../../scripts/chromium.ts';

const requireChromium = (): string => {
  const path = findChromium();
  if (path === undefined) throw new Error('Chromium was not found; run node scripts/ensure-chromium.mjs to install it');
  return path;
};

/** Launches Chromium with background networking disabled, so that every request comes from the page. */
export const openBrowser = (): Promise<Browser> =>
  chromium.launch({
    executablePath: requireChromium(),
    args: ['--disable-quic', '--disable-background-networking', '--disable-component-update', '--disable-sync'],
  });
