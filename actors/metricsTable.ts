/** The metrics of a node: those of the runtime, plus those of the node's own actors. */

import { componentNames, serviceNames } from '../protocol/health.ts';
import { authorisationExpiryMs } from '../protocol/membership/expiry.ts';
import type { FactReader } from '../runtime/core/messaging/facts.ts';
import { counter, gauge, type MetricTable, runtimeMetrics } from '../runtime/observability/metrics/metricsTable.ts';
import type { Sample } from '../runtime/world/world.ts';
import { deliveryMetrics } from './delivery/metrics.ts';
import { clockFact, holdoverEpochsFact, leaderFact, skewFact } from './facts.ts';
import { ledgerMetrics } from './ledger/sync/monitor.ts';
import { currentSnapshot } from './membership/currentSnapshot.ts';
import type { NodeActorWorld, NodeWorld } from './world.ts';

export const nodeMetrics = {
  ...runtimeMetrics,
  ...deliveryMetrics,
  ...ledgerMetrics,
  admin_authorisation_expiry_timestamp_seconds: gauge("Unix time at which the administrator's authorisation expires."),
  air_beacons_total: counter('Beacons sent and received as UDP datagrams.', {
    way: '`said` (sent) or `caught` (received)',
  }),
  beacon_losses_total: counter('Times this node stopped receiving beacons.'),
  clock_offset_seconds: gauge("Offset of the cluster clock from this machine's system clock."),
  clock_skew_seconds: gauge("This node's cluster clock minus the leader's at the last measurement; 0 on the leader."),
  epoch: gauge('The current epoch; absent until this node knows it.'),
  epochs_alone: gauge('Epochs spent in holdover since beacons stopped; 0 while beacons are arriving.'),
  epochs_alone_allowed: gauge(
    'Epochs that this node may spend in holdover before it discards its keys (`maxLocalEpochs`).',
  ),
  forced_resyncs_total: counter('Times holdover expired and this node discarded its keys.'),
  health: gauge(
    'Status of a component: 0 ok, 1 unknown, 2 warning, 3 failed. A node reports its own checks, and `up` reports the whole cluster.',
    { component: componentNames },
  ),
  failures_tolerated: gauge(
    'How many further machines can fail without stopping a service, or -1 if that is unknown. Validators and `up` report it.',
    { service: serviceNames },
  ),
  process_crashes: gauge(
    'How often this process crashed or was killed in the last 30 minutes. Nodes under `up` do not export this metric.',
  ),
  keys_agreed_total: counter('Keys derived from radio channel measurements shared by this validator and a device.'),
  agreements_refused_total: counter(
    "Failed key agreements on this device's radio channel. The existing keys stay valid.",
    { code: '`NO_WINDOW`, `STATIC_CHANNEL`, `NOT_RECIPROCAL`, … (docs/hardware.md)' },
  ),
  keys_made_total: counter('Device keys derived by this validator.'),
  keys_failed_total: counter('Failed epoch key derivations. The node retries.', {
    code: 'error code',
  }),
  keys_damaged_total: counter('Stored keys and enrolments that were found to be corrupt.'),
  leads: gauge('1 while this node is the leader, otherwise 0.'),
  members_away: gauge('Other members that this node cannot reach.'),
  members_connected: gauge('Other members that this node can reach.'),
  namesakes: gauge('Machines that share a node name: 1 for the active machine, 0 for one that has stopped.', {
    member: 'the shared node name',
    machine: 'machine name and address',
  }),
  nonces_replayed_total: counter('Requests rejected because their nonce had already been used.', {
    verb: 'RPC method of the request',
  }),
  presence_ignored_total: counter('Presence heartbeats ignored because their sender is not a node in the membership.', {
    reason: ['not_a_member', 'client', 'no_membership'],
  }),
  sampler_frames_total: counter('Frames received from link peers during the measurement windows.'),
  sampler_windows_total: counter('Measurement windows in which enough frames were received.', {
    outcome: ['measured', 'lowSnr', 'antennaLost', 'clipping'],
  }),
  sampler_troubles_total: counter('Radio faults that prevented a measurement. The node retries.', {
    trouble: ['deviceLost', 'overrun', 'gap', 'tooFewFrames', 'lowSnr', 'antennaLost', 'clipping'],
  }),
  sampler_dropped_total: counter('Radio records that were corrupt, truncated or missing.'),
  sampler_snr_db: gauge('Signal-to-noise ratio of the best link, in decibels.'),
  split_brain_total: counter('Times this node, as leader, detected another leader (split brain).'),
  synchronized: gauge('1 while this node is receiving beacons, otherwise 0.'),
  term: gauge('Election term of the last accepted beacon.'),
  tokens_granted_total: counter('Manual grants of admission tokens that this validator issued or co-signed.'),
  tokens_issued_total: counter('Admission tokens issued by this validator.'),
  tokens_refused_total: counter('Admission tokens that were rejected.', {
    reason: '`expired`, `revoked`, `stale_view`, … (docs/identity.md)',
  }),
  signers_left_out_total: counter('Validators excluded from threshold signing of a token.', {
    reason: '`silent` or `cheated`',
    signer: 'validator name',
  }),
} satisfies MetricTable;

const secondsPerMs = 1e-3;

/** Returns the single series of a gauge, or no series while its value is unknown. */
const singleSeries = (value: number | null | undefined): readonly Omit<Sample, 'name'>[] =>
  value === null || value === undefined ? [] : [{ labels: {}, value }];

const inSeconds = (ms: number | null | undefined): number | undefined =>
  ms === null || ms === undefined ? undefined : ms * secondsPerMs;

export const registerAuthorisationMetric = (world: Pick<NodeActorWorld, 'memory' | 'metrics'>): void => {
  world.metrics.beforeRead(() => {
    const snapshot = currentSnapshot(world)?.snapshot;
    const expiresAtMs = snapshot && authorisationExpiryMs(snapshot);
    world.metrics.gauges('admin_authorisation_expiry_timestamp_seconds', singleSeries(inSeconds(expiresAtMs)));
  });
};

/** Updates the epoch, term, leader and clock gauges from the node's facts whenever the metrics are read. */
export const registerTimeMetrics = ({ clock, config, metrics }: NodeWorld, facts: FactReader): void => {
  metrics.beforeRead(() => {
    const clusterClock = facts.get(clockFact);
    // Before the first beacon, the node's clock is only an estimate, so the gauges that depend on it are omitted.
    const verifiedClock = clusterClock === undefined || clusterClock.head === null ? undefined : clusterClock;
    const isLeader = facts.get(leaderFact)?.self === true;
    metrics.gauges('epoch', singleSeries(verifiedClock?.epoch));
    metrics.gauges('term', singleSeries(verifiedClock?.term));
    metrics.gauge('leads', isLeader ? 1 : 0);
    metrics.gauge('synchronized', clusterClock?.synchronized === true ? 1 : 0);
    metrics.gauge('epochs_alone', facts.get(holdoverEpochsFact) ?? 0);
    metrics.gauge('epochs_alone_allowed', config.parameters.maxLocalEpochs);
    metrics.gauges(
      'clock_offset_seconds',
      singleSeries(inSeconds(verifiedClock && verifiedClock.baseMs + clock.elapsed() - clock.now())),
    );
    metrics.gauges('clock_skew_seconds', singleSeries(isLeader ? 0 : inSeconds(facts.get(skewFact))));
  });
};
