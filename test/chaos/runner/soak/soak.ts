/** Runs a site under a light, steady load with rolling deployments, and without any fault. */
import { appendFileSync, mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { cliMainFile } from '../../../../cluster/commandText.ts';
import { errorText } from '../../../../protocol/errors.ts';
import type { Clock } from '../../../../timing/clock.ts';
import { delay, sleepUnlessAborted } from '../../../../timing/waiting.ts';
import { ScrapeHistory } from '../../../support/cluster/alertRules.ts';
import { alertRulesFile, scrapeSamples } from '../alerts.ts';
import { Machine } from '../machine.ts';
import { SoakSite } from './soakSite.ts';
import { countMessages, measureConsumer, measureMachine } from './usage.ts';
import { checkLogs, findTrends, loggedValues, quarterCount, type Reading, type Trend } from './verdict.ts';

interface SoakOptions {
  readonly clock: Clock;
  readonly durationMs: number;
  /** Whether the logs of a successful run are preserved. */
  readonly keep: boolean;
  readonly onProgress: (text: string) => void;
  readonly signal: AbortSignal;
}

interface SoakResult {
  readonly orders: number;
  readonly trends: readonly Trend[];
  readonly violations: readonly string[];
}

/** Each round has one deployment. A short run has shorter rounds, so that each quarter has one. */
const roundMsMax = 300_000;
const scrapeIntervalMs = 15_000;

/** Scrapes each node on its own machine, so that the metrics do not occupy a slow link. */
const recordMetrics = async (site: SoakSite, clock: Clock, signal: AbortSignal): Promise<ScrapeHistory> => {
  const history = new ScrapeHistory(scrapeIntervalMs / 1_000);
  while (!signal.aborted) {
    const interval = sleepUnlessAborted(clock, scrapeIntervalMs, signal);
    history.add((await Promise.all(site.machines.map(({ name, host }) => scrapeSamples(site, name, host)))).flat());
    await interval;
  }
  return history;
};

const playRounds = async (site: SoakSite, { clock, durationMs, onProgress, signal }: SoakOptions) => {
  const roundCount = Math.max(quarterCount, Math.ceil(durationMs / roundMsMax));
  const playRound = async (): Promise<void> => {
    const endMs = clock.elapsed() + durationMs / roundCount;
    await site.editFile('validator-1');
    await site.deploy();
    await site.editFile('validator-2');
    await delay(clock, Math.max(0, endMs - clock.elapsed()), signal);
  };
  const rounds: Reading[][] = [];
  while (rounds.length < roundCount) {
    onProgress(`deployment ${rounds.length + 1} of ${roundCount}`);
    const round = playRound();
    const usage = await Promise.all(site.steadyMachines.map((machine) => measureMachine(machine, clock, round)));
    const messageCounts = await countMessages(site, site.machine('validator-1'));
    const readings = [...usage.flat(), ...measureConsumer(site), ...messageCounts];
    appendFileSync(join(site.root, 'readings.ndjson'), `${JSON.stringify(readings)}\n`);
    rounds.push(readings);
  }
  return rounds;
};

const soak = async (site: SoakSite, options: SoakOptions): Promise<SoakResult> => {
  await site.start();
  const backup = await site.storeSecret();
  const end = new AbortController();
  const [history, rounds] = await Promise.all([
    recordMetrics(site, options.clock, end.signal),
    playRounds(site, options).finally(() => end.abort()),
  ]);
  const dueOrders = loggedValues(site.lines, 'order_placed', 'order');
  // These waits show that the periodic work has not stalled, and give the last orders time to finish.
  await Promise.all([
    site.recoverSecret(backup),
    site.machine('device-1').next('badge_renewed'),
    site.awaitReport(),
    delay(options.clock, 30_000, options.signal),
  ]);
  const trends = findTrends(rounds);
  const violations = [
    ...trends.flatMap(({ name, isGrowing }) => (isGrowing ? `${name} keeps growing` : [])),
    ...checkLogs(site.lines, dueOrders),
    ...history.firedAlerts(alertRulesFile, site.root).map((alert) => `${alert} fired`),
  ];
  return { orders: dueOrders.length, trends, violations };
};

/** @throws Error if a command fails or the site stalls. The site's logs are then preserved. */
export const runSoak = async (options: SoakOptions): Promise<SoakResult> => {
  const site = new SoakSite(mkdtempSync(join(tmpdir(), 'isochron-soak-')), cliMainFile, Machine);
  options.onProgress(`the logs and readings are in ${site.root}`);
  const result = await soak(site, options)
    .catch((error: unknown) => {
      if (error instanceof Error && error.cause !== undefined) options.onProgress(errorText(error.cause));
      throw error;
    })
    .finally(() => site.close());
  if (result.violations.length === 0 && !options.keep) rmSync(site.root, { recursive: true, maxRetries: 5 });
  return result;
};
