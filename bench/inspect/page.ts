/**
 * Measures the web UI's click latency, CPU use and size while 2,000 actors handle 600 events per second. The latency
 * figures need an idle machine.
 */
import { readdirSync, readFileSync } from 'node:fs';
import { join } from 'node:path';
import { fileURLToPath } from 'node:url';
import { gzipSync } from 'node:zlib';
import type { CDPSession, Locator, Page } from 'playwright-core';
import { rolldown } from 'rolldown';
import { type Actor, assign, createActor, createMachine } from 'xstate';
import { createInspect } from '../../client/inspect.ts';
import { createProgramHub } from '../../cluster/webUi/programs.ts';
import { serveWebUi } from '../../cluster/webUi/server.ts';
import { createClock } from '../../runtime/clock/clock.ts';
import { openBrowser } from '../../test/support/web/browser.ts';
import { checkThreshold, figure, type PartResult, quantile, type RunOptions } from '../report.ts';

const actorCount = 2_000;
const tickMs = 50;
const eventsPerTick = 30;
const settleMs = 500;
const percent = 100;
const bytesPerMb = 1_000_000;
const bytesPerKb = 1_000;

const order = createMachine({
  id: 'order',
  context: { paid: 0 },
  initial: 'open',
  states: {
    open: { on: { NEXT: { target: 'paid', actions: assign({ paid: ({ context }) => context.paid + 1 }) } } },
    paid: { on: { NEXT: 'sent' } },
    sent: { on: { NEXT: 'open' } },
  },
});

/**
 * Starts the inspected application, and returns a function that stops it. Half of its events go to the actor that is on
 * screen.
 */
const startApplication = (url: string): (() => void) => {
  const inspect = createInspect({ url, name: 'orders' });
  const orders = Array.from({ length: actorCount }, (_, i) =>
    createActor(order, { id: `order-${i}`, inspect }).start(),
  );
  let sentCount = 0;
  const timer = setInterval(() => {
    for (let i = 0; i < eventsPerTick; i++) {
      sentCount += 1;
      (orders[sentCount % 2 === 0 ? 0 : sentCount % actorCount] as Actor<typeof order>).send({ type: 'NEXT' });
    }
  }, tickMs);
  return () => clearInterval(timer);
};

/** Returns the renderer's CPU time in ms. `Performance.getMetrics` would include time spent waiting for a core. */
const readCpuMs = async (session: CDPSession): Promise<number> => {
  const { processInfo } = await session.send('SystemInfo.getProcessInfo');
  const renderers = processInfo.filter(({ type }) => type === 'renderer');
  return 1_000 * renderers.reduce((sum, { cpuTime }) => sum + cpuTime, 0);
};

/** Returns the size of the JavaScript heap. */
const readHeapMb = async (page: Page): Promise<number> => {
  const session = await page.context().newCDPSession(page);
  const { usedSize } = await session.send('Runtime.getHeapUsage');
  return usedSize / bytesPerMb;
};

interface Samples {
  readonly clickMs: number[];
  /** The percentage of a core that the web UI used. */
  readonly cpuPercentages: number[];
}

/** Clicks an element, and resolves with the time until the next frame was painted. */
const measureClickToPaint = (target: Locator): Promise<number> =>
  target.first().evaluate(
    (element: { click(): void }) =>
      new Promise<number>((resolve) => {
        const startMs = performance.now();
        element.click();
        const { requestAnimationFrame } = globalThis as unknown as { requestAnimationFrame(run: () => void): void };
        requestAnimationFrame(() => setTimeout(() => resolve(performance.now() - startMs)));
      }),
  );

/** Clicks once through all views of an actor. */
const clickThroughViews = async (
  page: Page,
  session: CDPSession,
  { clickMs, cpuPercentages }: Samples,
): Promise<void> => {
  const button = (name: string): Locator => page.getByRole('button', { name, exact: true });
  const targets = [
    page.getByRole('link', { name: 'order-0', exact: true }),
    page.locator('.live'),
    page.locator('[data-step] button'),
    button('Go live'),
    button('Details'),
    button('Context'),
    button('Sequence'),
    button('Chart'),
    page.getByRole('link', { name: 'Applications' }),
    button('Rate'),
    button('Show tree'),
  ];
  const beforeMs = await readCpuMs(session);
  const startMs = performance.now();
  for (const target of targets) {
    await target.first().waitFor();
    clickMs.push(await measureClickToPaint(target));
    await page.waitForTimeout(settleMs);
  }
  cpuPercentages.push((percent * ((await readCpuMs(session)) - beforeMs)) / (performance.now() - startMs));
};

const measureClicks = async ({ rounds, logProgress }: Pick<RunOptions, 'rounds' | 'logProgress'>) => {
  const clock = createClock();
  const programs = createProgramHub({ clock });
  const { url, close } = await serveWebUi({ clock, cluster: undefined, programs, port: 0 });
  const stop = startApplication(url);
  const browser = await openBrowser();
  try {
    const page = await browser.newPage();
    const session = await browser.newBrowserCDPSession();
    await page.goto(url);
    const samples: Samples = { clickMs: [], cpuPercentages: [] };
    for (let round = 1; round <= rounds; round++) {
      await clickThroughViews(page, session, samples);
      logProgress(`page: ${round}/${rounds}`);
    }
    return { ...samples, heapMb: await readHeapMb(page) };
  } finally {
    stop();
    await browser.close();
    await close();
  }
};

const root = fileURLToPath(new URL('../../..', import.meta.url));

const measureWebUiKb = (): number => {
  const folder = join(root, 'dist/visualizer/webUi');
  const files = readdirSync(folder, { recursive: true, withFileTypes: true }).filter((entry) => entry.isFile());
  const sizes = files.map(({ name, parentPath }) => {
    const content = readFileSync(join(parentPath, name));
    return Math.min(content.length, gzipSync(content).length);
  });
  return sizes.reduce((sum, size) => sum + size, 0) / bytesPerKb;
};

/** Returns the compressed bundle size of `isochron/inspect`. */
const measureInspectorKb = async (): Promise<number> => {
  const build = await rolldown({ input: join(root, 'dist/client/inspect.js'), platform: 'browser' });
  const { output } = await build.generate({ minify: true });
  await build.close();
  return gzipSync(output[0].code).length / bytesPerKb;
};

export const page = async (scale: Pick<RunOptions, 'rounds' | 'logProgress'>): Promise<PartResult> => {
  const { clickMs, heapMb, cpuPercentages } = await measureClicks(scale);
  const webUiKb = measureWebUiKb();
  const inspect = await measureInspectorKb();
  return {
    figures: {
      'click to paint, 2,000 actors and 600 events/s': figure('ms', clickMs),
      'web UI CPU use': figure('% of a core', cpuPercentages),
    },
    bars: [
      checkThreshold('click to paint, 95th percentile', quantile(clickMs, 0.95), 'ms', '<=', 100),
      checkThreshold('web UI heap', heapMb, 'MB', '<=', 250),
      checkThreshold('web UI files, compressed', webUiKb, 'kB', '<=', 900),
      checkThreshold('isochron/inspect in a web page, compressed', inspect, 'kB', '<=', 8),
    ],
  };
};
