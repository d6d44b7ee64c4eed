/** Runs the listings of a manual page. */
import { join } from 'node:path';
import { expect } from 'vitest';
import { listingsOf, outputPattern, pageText, runListing, stopClusters, writeListings, writtenPages } from './pages.ts';
import { startJetStream } from './servers/jetStreamServer.ts';

const needsGo = (page: string): boolean => listingsOf(page).some(({ name }) => name.endsWith('.go'));

/** Returns the pages that have runnable listings. A page that needs Go has its own test, with that prerequisite. */
export const pagesToRun = (): readonly string[] =>
  writtenPages().filter((page) => listingsOf(page).length > 0 && !needsGo(page));

const runsCluster = (page: string): boolean =>
  listingsOf(page).some(({ name, code }) => name === 'sh' && /\bisochron (?:up|sim)\b/.test(code));

/**
 * Pages that start or simulate clusters are slow, so `npm run test:full` runs only the first-cluster tutorial among
 * them.
 */
export const isQuick = (page: string): boolean => page === 'docs/first-cluster.md' || !runsCluster(page);

/** Runs a page's listings in order, in a subdirectory of `directory`, and checks their output. */
export const runPage = async (page: string, directory: string): Promise<void> => {
  const listings = listingsOf(page);
  const folder = writeListings(listings, join(directory, page));
  const server = pageText(page).includes('NATS_URL')
    ? await startJetStream(join(directory, `${page}.nats`))
    : undefined;
  try {
    for (const listing of listings) {
      const printed = await runListing(folder, listing, server === undefined ? {} : { NATS_URL: server.url });
      if (listing.prints !== undefined) expect(printed, listing.code).toMatch(outputPattern(listing.prints));
    }
  } finally {
    if (runsCluster(page)) await stopClusters(folder);
    await server?.down();
  }
};
