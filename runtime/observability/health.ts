/**
 * The HTTP health server for Kubernetes probes and Prometheus: `/livez`, `/readyz` and `/metrics`. It is read-only and
 * runs outside the supervision tree, so that it can report that the tree is down.
 */

import type { Bus } from '../../bus/bus.ts';
import { errorText, IsochronError } from '../../protocol/errors.ts';
import { problemsOf } from '../../protocol/supervisor/problems.ts';
import type { TreeNode } from '../../protocol/supervisor/verbs.ts';
import type { Clock } from '../../timing/clock.ts';
import { type LoopLagMeter, measureLoopLag } from '../clock/eventLoopLag.ts';
import { checkOptions } from '../options/check.ts';
import { optionTable } from '../options/table.ts';
import type { Metrics } from '../world/world.ts';
import { addressText, Connections, errorResponse, type HttpResponse, jsonResponse, listenOnPort } from './http.ts';
import { HttpMethodError, NoSuchPathError, type Route, serveRoutes } from './httpRoutes.ts';
import { redactedErrorText, withoutSecrets } from './log/redact.ts';
import { formatMetrics, loadProcessMetrics } from './metrics/prometheus.ts';

/** The default address is loopback only, because the server has no authentication. */
const hostDefault = '127.0.0.1';
/** The request timeout. Probes and scrapers need only milliseconds. */
const requestTimeoutMs = 10_000;
/** Maximum header size. A probe sends only a few hundred bytes. */
const headerBytesMax = 8_192;
const secondsPerMs = 1e-3;
/** Delays are rounded to hundredths of a millisecond. */
const roundingFactor = 100;

export interface HealthOptions {
  /** The address to listen on. Default: `127.0.0.1`. */
  readonly host?: string | undefined;
  /** The TCP port, or 0 for any free port. */
  readonly port: number;
  /** The clock that measures the uptime and the event loop lag. */
  readonly clock: Clock;
  /** The registry that `/metrics` exposes. */
  readonly metrics: Metrics;
  /**
   * Returns the readiness checks in display order. `/readyz` returns 200 if all pass. It is also called for `/metrics`.
   */
  readonly checks: () => readonly Check[] | Promise<readonly Check[]>;
  /** Identifies the process, and provides the labels of the `info` metric. */
  readonly about: { readonly cluster: string; readonly node: string; readonly version: string };
}

export interface HealthServer {
  /** The server's base URL, such as `http://127.0.0.1:9464`. */
  readonly url: string;
  /** Stops the server and closes its open connections. */
  close(): Promise<void>;
}

/**
 * The health server's address is in use, does not belong to this machine, or is not permitted. The CLI exits with code
 * 6.
 */
export class HealthPortError extends IsochronError {
  constructor(address: string, cause: unknown) {
    const reason = errorText(cause);
    super('HEALTH_PORT', 503, `cannot serve health checks on ${address}: ${reason}`, { cause, details: { address } });
  }
}

/**
 * Serves the liveness probe `/livez`, the readiness probe `/readyz` and Prometheus `/metrics` until it is closed.
 * @throws HealthPortError if it cannot listen on the address
 */
export const serveHealth = async (options: HealthOptions): Promise<HealthServer> => {
  checkOptions('serveHealth', options, optionTable.serveHealth);
  // The HTTP module is loaded lazily.
  const { createServer } = await import('node:http');
  const { clock, metrics, host = hostDefault, port } = options;
  const lagMeter = measureLoopLag(clock);
  const stopGauges = registerProcessGauges(options, lagMeter);
  const stopMeasuring = (): void => {
    stopGauges();
    lagMeter.close();
  };
  const listener = serveRoutes({ routes: createRoutes(options, lagMeter), formatError });
  const server = createServer({ maxHeaderSize: headerBytesMax }, listener);
  const onDropped = (): void => metrics.count('health_dropped_total');
  const connections = new Connections(server, {
    clock,
    requestMsMax: requestTimeoutMs,
    responseMsMax: requestTimeoutMs,
    onDropped,
  });
  connections.watch(server);
  const close = (): Promise<void> => {
    stopMeasuring();
    return connections.close();
  };
  try {
    return { url: await listenOnPort(server, host, port), close };
  } catch (error) {
    stopMeasuring();
    throw new HealthPortError(addressText(host, port), error);
  }
};

const registerProcessGauges = (
  { metrics, about: processInfo }: HealthOptions,
  lagMeter: LoopLagMeter,
): (() => void) => {
  metrics.gauge('info', 1, processInfo);
  return metrics.beforeRead(() => {
    for (const [stat, ms] of Object.entries(lagMeter.read())) {
      metrics.gauge('loop_lag_seconds', ms * secondsPerMs, { stat });
    }
  });
};

// ── Routes ──────────────────────────────────────────────────────────────────

const allowedMethods = ['GET', 'HEAD'];

const createRoutes = (
  { clock, metrics, checks, about: processInfo }: HealthOptions,
  lagMeter: LoopLagMeter,
): readonly Route[] => {
  const startedAtMs = clock.elapsed();
  const { node } = processInfo;
  // Load prom-client at startup rather than at the first scrape, because loading blocks the event loop for 50 ms.
  const processRegistry = loadProcessMetrics();
  // If loading fails, each scrape reports the error. This only prevents an unhandled rejection.
  processRegistry.catch(() => undefined);
  let pendingScrape: Promise<HttpResponse> | undefined;
  const runChecks = async (): Promise<readonly Check[]> => {
    const results = await checks();
    for (const { name, ready } of results) metrics.gauge('ready', ready ? 1 : 0, { check: name });
    return results;
  };
  const render = async (): Promise<HttpResponse> => {
    // A check that throws fails `/readyz`, but the other metrics must still be served.
    await runChecks().catch(() => undefined);
    const body = `${formatMetrics(metrics.families())}\n${await (await processRegistry).metrics()}`;
    return { status: 200, type: 'text/plain; version=0.0.4; charset=utf-8', body };
  };
  const handleLiveness = (): HttpResponse => {
    const uptimeMs = Math.round(clock.elapsed() - startedAtMs);
    return jsonResponse(200, { alive: true, node, uptimeMs, loopLagMs: roundedLag(lagMeter) });
  };
  const handleReadiness = async (): Promise<HttpResponse> => {
    const results = await runChecks();
    const ready = results.every((check) => check.ready);
    return jsonResponse(ready ? 200 : 503, { ready, node, checks: results });
  };
  const scrape = (): Promise<HttpResponse> => {
    // Concurrent scrapes share one rendering.
    pendingScrape ??= render().finally(() => {
      pendingScrape = undefined;
    });
    return pendingScrape;
  };
  return [
    { path: '/livez', methods: allowedMethods, handle: handleLiveness },
    { path: '/readyz', methods: allowedMethods, handle: handleReadiness },
    { path: '/metrics', methods: allowedMethods, handle: scrape },
    // HAProxy's default health check is `OPTIONS /`, which is treated as a readiness probe.
    { matches: ({ path, request }) => request.method === 'OPTIONS' && path === '/', handle: handleReadiness },
  ];
};

const roundedLag = (lagMeter: LoopLagMeter): Readonly<Record<string, number>> =>
  Object.fromEntries(
    Object.entries(lagMeter.read()).map(([stat, ms]) => [stat, Math.round(ms * roundingFactor) / roundingFactor]),
  );

/** A check that throws results in status 500, even if its error has another status. */
const formatError = (error: unknown): HttpResponse => {
  if (error instanceof NoSuchPathError) return errorResponse(error.status, error.code, error.message);
  if (!(error instanceof HttpMethodError)) return errorResponse(500, 'INTERNAL', redactedErrorText(error));
  const methodList = allowedMethods.join(', ');
  return errorResponse(error.status, error.code, `allowed methods: ${methodList}`, { Allow: methodList });
};

// ── Readiness checks ────────────────────────────────────────────────────────

/** The result of one readiness check. `reason` explains a failure. */
export interface Check {
  /** The name of the check, such as `tree`. */
  readonly name: string;
  /** Whether the check passed. */
  readonly ready: boolean;
  /** Why the check failed. */
  readonly reason?: string;
  /** The actors that keep crashing, are blocked or are down, as `isochron status` describes them. */
  readonly problems?: readonly string[];
}

/** Maximum number of children that a failed readiness check lists in its message. */
const listedChildrenMax = 10;

/**
 * The child statuses that make the tree unready. `stopped` and `failed` do not, because a command or a restart policy
 * has deliberately left such a child down.
 */
const transitionalStatuses: ReadonlySet<TreeNode['status']> = new Set(['starting', 'restarting', 'stopping']);

export const flattenTree = (tree: TreeNode): TreeNode[] => [tree, ...tree.children.flatMap(flattenTree)];

/**
 * A readiness check that passes while the tree is running, its store's files are in place, and no child is starting,
 * restarting or stopping. Its `problems`, such as a crash loop, do not fail it: every replica runs the same code, so one
 * faulty actor would take the whole service out of its load balancer.
 */
export const checkTree = (tree: TreeNode): Check => {
  const failures = problemsOf([tree]).filter(({ isFailure }) => isFailure);
  const problems = failures.slice(0, listedChildrenMax).map(({ text }) => withoutSecrets(text));
  return { ...checkTreeReadiness(tree), ...(problems.length > 0 && { problems }) };
};

const checkTreeReadiness = (tree: TreeNode): Check => {
  if (tree.status === 'stopped') return { name: 'tree', ready: false, reason: 'stopped' };
  const storeFailureReason = tree.checks?.find(({ name, ready }) => name === 'store' && !ready)?.reason;
  if (storeFailureReason !== undefined) return { name: 'tree', ready: false, reason: storeFailureReason };
  const [firstNode, ...otherNodes] = flattenTree(tree).filter(({ status }) => transitionalStatuses.has(status));
  if (firstNode === undefined) return { name: 'tree', ready: true };
  // List the children rather than the root, which is in transition whenever one of its children is.
  const listedNodes = firstNode === tree && otherNodes.length > 0 ? otherNodes : [firstNode, ...otherNodes];
  const omittedCount = listedNodes.length - listedChildrenMax;
  const descriptions = listedNodes.slice(0, listedChildrenMax).map(({ id, status }) => `${id} ${status}`);
  return {
    name: 'tree',
    ready: false,
    reason: descriptions.join(', ') + (omittedCount > 0 ? ` and ${omittedCount} more` : ''),
  };
};

/** Passes once this node knows the cluster time. `synchronized` is undefined until the epoch actor publishes it. */
export const checkEpoch = (synchronized: boolean | undefined): Check => {
  if (synchronized === true) return { name: 'epoch', ready: true };
  return { name: 'epoch', ready: false, reason: synchronized === undefined ? 'not started' : 'not synchronized' };
};

/**
 * Passes while this node is connected to its NATS server. This is a separate check because an isolated leader considers
 * itself synchronised.
 */
export const checkServer = (isConnected: boolean): Check =>
  isConnected
    ? { name: 'server', ready: true }
    : { name: 'server', ready: false, reason: 'not connected to a NATS server' };

// ── Metrics ─────────────────────────────────────────────────────────────────

/** Registers metrics for `bus`: a counter of status changes, and a gauge that shows whether it is connected. */
export const registerBusMetrics = (bus: Bus, metrics: Metrics): void => {
  metrics.beforeRead(() => metrics.gauge('bus_connected', bus.status().type === 'connected' ? 1 : 0));
  bus.onStatus(({ type }) => metrics.count('bus_status_changes_total', { status: type }));
};
