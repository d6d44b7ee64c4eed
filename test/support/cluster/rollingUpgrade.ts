/** Runs the nodes of a rolling upgrade as processes, and a client that uses the cluster meanwhile. */
import { join } from 'node:path';
import { isRetryable } from '../../../bus/hedgedRequests.ts';
import { type Client, connectClient } from '../../../client/index.ts';
import { createClock } from '../../../index.ts';
import { delay } from '../../../timing/waiting.ts';
import type { Cli, RunningCommand } from '../cli.ts';
import { until } from '../until.ts';

const clock = createClock();

/** Runs each node as a standalone process, from its directory in `parent`. `cli.close` kills any that remain. */
export const createNodeProcesses = (cli: Cli, parent: string) => {
  const running = new Map<string, RunningCommand>();
  const start = (main: string, name: string): void => {
    running.set(name, cli.with({ main }).start(['node', join(parent, name)]));
  };
  const stop = async (name: string): Promise<void> => {
    running.get(name)?.signal('SIGTERM');
    await running.get(name)?.ended;
  };
  return { start, stop, stopAll: () => Promise.all([...running.keys()].map(stop)) };
};

const withClient = async <T>(login: string, use: (client: Client) => Promise<T>): Promise<T> => {
  const client = await connectClient({ login });
  try {
    return await use(client);
  } finally {
    await client.close();
  }
};

export const waitUntilSynchronized = (login: string, nodes: readonly string[]) =>
  until(`${nodes.join(', ')} to know the time`, () =>
    withClient(login, async (client) => {
      const epochs = await Promise.all(nodes.map((node) => client.epoch({ node, timeoutMs: 2_000 })));
      return epochs.every((epoch) => epoch.synchronized) || undefined;
    }),
  );

const getToken = async (client: Client, node = 'any') => {
  const { epoch } = await client.epoch({ node });
  return client.issueToken(await client.deriveKeys({ epoch }, { node }), { node });
};

/** Waits until the validators issue tokens. Signing needs two of three, so the next restart must wait for this. */
export const waitForTokens = (login: string, validators: readonly string[]) =>
  until(`tokens from ${validators.join(', ')}`, () =>
    withClient(login, async (client) => {
      for (const node of validators) await getToken(client, node);
      return true;
    }),
  );

const callEveryMs = 200;
/** Requests that fail because a validator is stopping or starting are retried for this long. */
const retryWithinMs = 10_000;

const withRetries = async <T>(call: () => Promise<T>, lastMs = clock.elapsed() + retryWithinMs): Promise<T> => {
  try {
    return await call();
  } catch (error) {
    // Keys are replicated asynchronously, so new keys can leave with a stopping validator.
    const needsNewKeys = (error as { code?: string }).code === 'UNKNOWN_PSEUDONYM';
    // A validator that has just started rejects tokens until it has the latest revocations.
    const isStale = (error as Error).cause === 'stale_view';
    if (!(isRetryable(error) || needsNewKeys || isStale) || clock.elapsed() > lastMs) throw error;
    await delay(clock, callEveryMs);
    return withRetries(call, lastMs);
  }
};

/** Starts a client that requests and verifies tokens continuously. It measures the longest pause between valid tokens. */
export const startTokenClient = async (login: string) => {
  const client = await connectClient({ login });
  const ends = new AbortController();
  const failures: string[] = [];
  const regions = new Set<string>();
  let tokenCount = 0;
  let lastTokenMs = clock.elapsed();
  let longestPauseMs = 0;
  const useToken = async (): Promise<void> => {
    const token = await getToken(client);
    const { reason, valid } = await client.verifyToken(token);
    if (!valid) throw new Error(`a new token was rejected: ${reason}`, { cause: reason });
    regions.add(token.region);
    tokenCount += 1;
    longestPauseMs = Math.max(longestPauseMs, clock.elapsed() - lastTokenMs);
    lastTokenMs = clock.elapsed();
  };
  const work = (async () => {
    while (!ends.signal.aborted) {
      await withRetries(useToken).catch((error: unknown) => failures.push(String(error)));
      await delay(clock, callEveryMs);
    }
  })();
  return {
    end: async () => {
      ends.abort();
      await work;
      await client.close();
      return { tokenCount, failures, regions: [...regions], longestPauseMs: Math.round(longestPauseMs) };
    },
  };
};
