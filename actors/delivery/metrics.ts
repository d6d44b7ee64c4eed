/** The metrics of the delivery server, which hands the shares of split secrets to their holders. */
import type { MetricTable } from '../../runtime/observability/metrics/metricsTable.ts';

/** Bucket bounds in seconds. Replies take milliseconds, or up to a second when the disk is under load. */
const requestDurationBuckets = [0.0002, 0.0005, 0.001, 0.002, 0.005, 0.01, 0.02, 0.05, 0.1, 0.2, 0.5, 1, 5];
/** Bucket bounds in seconds for the time from sending a share to its confirmation. */
const confirmationDurationBuckets = [0.01, 0.05, 0.1, 0.5, 1, 5, 10, 30, 60, 300];

export const deliveryMetrics = {
  deliveries: { kind: 'gauge', help: 'Deliveries stored on this node.', labels: { status: 'delivery state' } },
  delivery_connections: {
    kind: 'gauge',
    help: "Open client connections on this node's ports. Each port allows at most 512.",
    labels: { protocol: '`rest` or `grpc`' },
  },
  delivery_curve_native: {
    kind: 'gauge',
    help: "1 if the native secp256k1 library is in use, 0 if Node's built-in implementation (ten times slower) is.",
    labels: {},
  },
  delivery_duration_seconds: {
    kind: 'histogram',
    help: 'Time from sending a share to its confirmation.',
    labels: {},
    buckets: confirmationDurationBuckets,
  },
  delivery_proofs_overdue: {
    kind: 'gauge',
    help: 'Shares with a proof request that has gone unanswered for more than two weeks.',
    labels: {},
  },
  delivery_refused_total: {
    kind: 'counter',
    help: 'Requests that were rejected.',
    labels: { code: 'error code' },
  },
  delivery_retries_total: { kind: 'counter', help: 'Shares resent after a failed delivery.', labels: {} },
  delivery_steps_total: {
    kind: 'counter',
    help: 'Delivery state transitions, by new state.',
    labels: { status: ['PENDING', 'DELIVERED', 'CONFIRMED', 'FAILED'] },
  },
  delivery_work_seconds: {
    kind: 'histogram',
    help: 'Time taken to handle a request.',
    labels: { work: 'RPC method of the request' },
    buckets: requestDurationBuckets,
  },
} as const satisfies MetricTable;
