/** Runs work concurrently and consumes the results in order. */

interface OrderedPipelineOptions<T, R> {
  readonly items: Iterable<T>;
  readonly concurrency: number;
  /** Number of results that may be buffered and consumed together. */
  readonly bufferSize: number;
  readonly work: (item: T, signal: AbortSignal) => Promise<R>;
  /** Receives all results that are ready, in order. The slower it is, the larger its batches become. */
  readonly consume: (results: readonly R[]) => void | Promise<void>;
}

/**
 * Runs `work` on the items concurrently, and passes the results to `consume` in item order. The first failure in that
 * order cancels the remaining work and rejects.
 */
export const processConcurrentlyInOrder = async <T, R>(
  { items, concurrency, bufferSize, work, consume }: OrderedPipelineOptions<T, R>,
  signal: AbortSignal,
) => {
  const controller = new AbortController();
  const combinedSignal = AbortSignal.any([signal, controller.signal]);
  const queue: TrackedPromise<R>[] = [];
  const consumeNextBatch = async (): Promise<void> => {
    const results: R[] = [];
    try {
      while (queue[0] !== undefined && (results.length < Math.max(1, bufferSize) || queue[0].state === 'done')) {
        results.push(await queue[0].result);
        queue.shift();
      }
    } finally {
      if (results.length > 0) await consume(results);
    }
  };
  try {
    for (const item of items) {
      queue.push(trackPromise(work(item, combinedSignal)));
      if (queue.length >= concurrency + bufferSize) await consumeNextBatch();
      const pendingWork = queue.filter(({ state }) => state === 'pending');
      if (pendingWork.length >= concurrency) await Promise.race(pendingWork.map(({ settlement }) => settlement));
    }
    while (queue.length > 0) await consumeNextBatch();
  } finally {
    controller.abort();
  }
};

interface TrackedPromise<R> {
  readonly result: Promise<R>;
  readonly settlement: Promise<void>;
  state: 'pending' | 'done' | 'failed';
}

const trackPromise = <R>(result: Promise<R>): TrackedPromise<R> => {
  const settleAs = (state: 'done' | 'failed') => () => {
    tracker.state = state;
  };
  const tracker: TrackedPromise<R> = {
    result,
    settlement: result.then(settleAs('done'), settleAs('failed')),
    state: 'pending',
  };
  return tracker;
};
