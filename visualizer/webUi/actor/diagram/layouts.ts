/** Computes and caches statechart layouts. ELK runs in a web worker, so the UI stays responsive. */
import ElkApi from 'elkjs/lib/elk-api.js';
import type { Elk, ElkGraph } from '../../../chart/elk.ts';
import type { PaneShape } from '../../../chart/geometry.ts';
import { type Layout, layOut } from '../../../chart/layOut.ts';
import { findSavedLayout } from '../../../chart/savedLayouts.ts';
import type { Statechart } from '../../../chart/statechart.ts';

/** A layout that takes longer than this is considered hung, even on a busy machine. */
const layoutTimeoutMs = 120_000;
const layoutsMax = 50;

/** The build copies this worker script and its licence next to `index.html` (`scripts/elk.mjs`). */
const elkWorkerFile = 'elk-worker.min.js';

class ElkThread implements Elk {
  // The worker is reused, because starting it takes longer than a layout does.
  readonly #elk = new ElkApi({ workerFactory: () => new Worker(elkWorkerFile) });

  layout(graph: ElkGraph): Promise<ElkGraph> {
    return this.#elk.layout(graph) as Promise<ElkGraph>;
  }

  terminate(): void {
    this.#elk.terminateWorker();
  }
}

const layoutCache = new Map<string, Layout>();
/** A layout takes this worker for itself, and returns it when it has finished. */
let idleThread: ElkThread | undefined;

/** The worker starts after the first render, so that it is ready when a statechart is opened. */
const startDelayMs = 500;
setTimeout(() => {
  idleThread ??= new ElkThread();
}, startDelayMs);

/**
 * Calls `onLayout` with the first usable layout, and again with the final one. The returned function stops the
 * layout, so that it does not delay the next statechart.
 * @param definitionKey the serialised definition; equal definitions share a layout
 */
export const requestLayout = (
  definitionKey: string,
  chart: Statechart,
  shape: PaneShape,
  onLayout: (layout: Layout, progress: { readonly isFinal: boolean }) => void,
): (() => void) => {
  const key = `${shape} ${definitionKey}`;
  const request = new AbortController();
  const cacheAndShow = (layout: Layout): void => {
    if (request.signal.aborted) return;
    layoutCache.delete(key);
    layoutCache.set(key, layout);
    for (const oldestKey of layoutCache.keys()) if (layoutCache.size > layoutsMax) layoutCache.delete(oldestKey);
    onLayout(layout, { isFinal: true });
  };
  const showFirst = (layout: Layout): void => onLayout(layout, { isFinal: false });
  const cachedLayout = layoutCache.get(key) ?? (shape === 'landscape' ? findSavedLayout(chart) : undefined);
  if (cachedLayout === undefined) void computeLayout(chart, shape, request.signal, showFirst).then(cacheAndShow);
  else cacheAndShow(cachedLayout);
  return () => request.abort();
};

const computeLayout = async (
  chart: Statechart,
  shape: PaneShape,
  cancelSignal: AbortSignal,
  onFirstLayout: (layout: Layout) => void,
): Promise<Layout> => {
  const thread = idleThread ?? new ElkThread();
  idleThread = undefined;
  const signal = AbortSignal.any([cancelSignal, AbortSignal.timeout(layoutTimeoutMs)]);
  const layout = await layOut(chart, thread, { shape, signal, onFirstLayout });
  // ELK cannot be interrupted, so only terminating the worker stops an aborted layout.
  if (signal.aborted || idleThread !== undefined) thread.terminate();
  else idleThread = thread;
  return layout;
};
