/**
 * Invariants that the simulation checks for cluster time. The leader (`head`) of an election term broadcasts signed
 * beacons with the time and the epoch, a numbered interval of that time. A node that receives none is in holdover, and
 * advances epochs on its own clock.
 */
import { isResyncForcedFact } from '../../actors/facts.ts';
import type { InTransit } from '../../bus/memory.ts';
import { toHex } from '../../protocol/bytes.ts';
import type { Beacon } from '../../protocol/messages.ts';
import { keyRetentionEpochs } from '../../protocol/parameters.ts';
import { decodeMessage } from '../../protocol/wire.ts';
import { type Fault, named } from '../scenario.ts';
import type { Invariant, OutsideView } from './invariant.ts';

// ── Beacons ──────────────────────────────────────────────────────────────────

/**
 * Maximum real age of an accepted beacon, as a multiple of `beaconFreshnessMs`. The factor is 2 because the receiver's
 * clock may itself be off by up to `beaconFreshnessMs`.
 */
const beaconAgeFactorMax = 2;

interface SentBeacon {
  readonly from: string;
  readonly atMs: number;
}

/** The beacon that a node accepted, and its resulting clock. `baseMs` is cluster time minus monotonic time. */
interface AcceptedBeacon {
  readonly beacon: Beacon;
  readonly leader: string;
  readonly baseMs: number;
  /** The node's measurements of the current leader's clock. */
  readonly samples: readonly unknown[] | null;
}

/** Identifies a beacon by its signature. */
const beaconKey = ({ signature }: Pick<Beacon, 'signature'>): string => Buffer.from(signature).toString('latin1');

/** Extracts the beacon from a broadcast or from a reply to a time request. */
const extractBeacon = ({ subject, data }: InTransit): Beacon | undefined => {
  if (!subject.endsWith('.beacon.beacon') && !subject.endsWith('.resync.reply')) return undefined;
  try {
    const message = decodeMessage(data);
    if (message.type === 'beacon') return message;
    return message.type === 'sync_reply' ? message.beacon : undefined;
  } catch {
    // Nodes reject a malformed message too, so it cannot become an accepted beacon.
    return undefined;
  }
};

/** A node takes the time from a beacon only after checking its signature, age and sequence number. */
export const acceptedBeacons: Invariant = {
  promise: 'a beacon is accepted only if it is signed, fresh and newer',
  watch: ({ cluster, traitors, nowMs }, reportViolation) => {
    const { beaconFreshnessMs, beaconTimeoutMs } = cluster.parameters;
    const sentBeacons = new Map<string, SentBeacon>();
    const lastBeacons = new Map<string, Beacon>();
    /**
     * Returns the maximum age of a beacon. A beacon in a reply may be older, because the nonce proves that the reply is
     * fresh.
     */
    const maxAgeMs = (type: string): number =>
      beaconAgeFactorMax * beaconFreshnessMs + (type === 'timeReply.received' ? beaconTimeoutMs : 0);
    /**
     * Whether a new leader's beacon is fresh by the receiver's clock. The new leader's time may differ from its
     * predecessor's, so the receiver cannot know the beacon's real age until it has measured that offset.
     */
    const isFreshFromNewLeader = (
      node: string,
      { beacon, baseMs, samples }: AcceptedBeacon,
      previousBeacon: Beacon | undefined,
    ): boolean =>
      previousBeacon !== undefined &&
      (beacon.term > previousBeacon.term || samples?.length === 0) &&
      Math.abs((cluster.clockOf(node)?.elapsed() ?? 0) + baseMs - beacon.timestampMs) <= beaconFreshnessMs;
    const checkAccepted = (node: string, accepted: AcceptedBeacon, type: string): void => {
      const { beacon, leader } = accepted;
      const sentBeacon = sentBeacons.get(beaconKey(beacon));
      const previousBeacon = lastBeacons.get(node);
      lastBeacons.set(node, beacon);
      if (leader === node) return;
      if (sentBeacon?.from !== leader && !traitors.has(leader))
        reportViolation(`accepted a beacon from ${leader} that ${leader} never sent`, node);
      else if (
        sentBeacon !== undefined &&
        nowMs() - sentBeacon.atMs > maxAgeMs(type) &&
        !isFreshFromNewLeader(node, accepted, previousBeacon)
      )
        reportViolation(`a beacon from ${leader} was ${Math.round(nowMs() - sentBeacon.atMs)} ms old`, node);
      const isStale =
        previousBeacon !== undefined &&
        (beacon.term - previousBeacon.term || beacon.beaconSeq - previousBeacon.beaconSeq) <= 0;
      if (isStale) reportViolation(`a beacon from ${leader} was not newer than the previous one`, node);
    };
    return {
      entry: ({ node, type }) => {
        if (type === 'started') lastBeacons.delete(node);
      },
      heard: (message) => {
        const beacon = extractBeacon(message);
        if (beacon === undefined || sentBeacons.has(beaconKey(beacon))) return;
        sentBeacons.set(beaconKey(beacon), { from: message.from, atMs: nowMs() });
      },
      handled: ({ node, actor, event, context }) => {
        if (actor !== 'epoch') return;
        const { beacon, leader, baseMs, samples } = context as {
          readonly [K in keyof AcceptedBeacon]: AcceptedBeacon[K] | null;
        };
        if (beacon === null || leader === null || baseMs === null || beacon === lastBeacons.get(node)) return;
        checkAccepted(node, { beacon, leader, baseMs, samples }, event.type);
      },
    };
  },
};

// ── Epochs and terms ─────────────────────────────────────────────────────────

/**
 * Tracks which nodes may lose their epoch and term in a crash. That happens if the last write is lost, or if a full
 * disk left the value only in memory.
 */
class StateLossTracker {
  readonly #fullDisks = new Set<string>();
  readonly #nodesWithUnsavedState = new Set<string>();

  /** Returns whether the fault may make the node lose its epoch and term. */
  onFault(node: string, fault: Fault, phase: 'begins' | 'ends'): boolean {
    if (fault.type === 'fullDisk') {
      if (phase === 'begins') this.#fullDisks.add(node);
      else this.#fullDisks.delete(node);
      this.#nodesWithUnsavedState.add(node);
    }
    if (fault.type === 'diskLoss') return true;
    if (fault.type === 'powerCut' || fault.type === 'keyRestore') return this.#nodesWithUnsavedState.has(node);
    return (
      (fault.type === 'crash' || fault.type === 'keyLoss' || fault.type === 'theft') &&
      (fault.disk !== 'keep' || this.#nodesWithUnsavedState.has(node))
    );
  }

  /** Records that the node has reached a higher epoch or term, which it persists unless its disk is full. */
  onNewValue(node: string): void {
    if (!this.#fullDisks.has(node)) this.#nodesWithUnsavedState.delete(node);
  }
}

const neverDecreases = (field: 'epoch' | 'term', guarantee: string): Invariant<OutsideView> => ({
  promise: guarantee,
  watch: ({ cluster }, reportViolation) => {
    const highestValues = new Map<string, number>();
    /** The number of times that each node may still step back, which is once for each rebuild. */
    const allowedSteps = new Map<string, number>();
    const stateLoss = new StateLossTracker();
    return {
      entry: (entry) => {
        if (entry.type === 'fault')
          for (const node of named(entry.value))
            if (stateLoss.onFault(node, entry.value, entry.phase)) highestValues.delete(node);
        if (entry.type === 'fault' && entry.value.type === 'rebuild' && entry.phase === 'ends')
          for (const node of cluster.nodes)
            if (node.startsWith('validator')) highestValues.delete(node);
            else if (field === 'epoch') allowedSteps.set(node, (allowedSteps.get(node) ?? 0) + 1);
        if (entry.type !== 'clock') return;
        const value = entry.value[field];
        const steps = allowedSteps.get(entry.node) ?? 0;
        if (steps > 0 && value < (highestValues.get(entry.node) ?? 0)) {
          allowedSteps.set(entry.node, steps - 1);
          highestValues.delete(entry.node);
        }
        const highestValue = highestValues.get(entry.node) ?? 0;
        if (value < highestValue) reportViolation(`${highestValue}, then ${value}`, entry.node);
        if (value > highestValue) stateLoss.onNewValue(entry.node);
        highestValues.set(entry.node, Math.max(highestValue, value));
      },
    };
  },
});

/**
 * A node's epoch never decreases, even across restarts, because the highest epoch is persisted. The sole exception is
 * one step for each rebuild.
 */
export const epochsNeverGoBack = neverDecreases('epoch', 'epochs never go back');

/** A node's term never decreases, even across crashes, because it is persisted before any message uses it. */
export const termsPersist = neverDecreases('term', 'terms persist across crashes');

/**
 * Maximum clock error at which nodes must agree on the epoch. With a larger error, a partitioned leader may rejoin with
 * a later epoch than the other nodes. The liveness invariants check that they catch up.
 */
const clockErrorMaxMs = 10_000;

/** Checks that the synchronised nodes of one term agree on the epoch, within `epochTolerance`. */
export const followersAgree: Invariant<OutsideView> = {
  promise: 'synchronised nodes that follow one head agree on the epoch within the tolerance',
  watch: ({ cluster, traitors }, reportViolation) => {
    const { epochTolerance } = cluster.parameters;
    const latestClocks = new Map<string, { readonly epoch: number; readonly term: number }>();
    return {
      entry: (entry) => {
        if (entry.type === 'fault' || entry.type === 'silent') latestClocks.delete(entry.node);
        if (entry.type !== 'clock') return;
        latestClocks.delete(entry.node);
        const { epoch, head: leader, synchronized, term } = entry.value;
        // Agreement is not expected with large clock errors, or under a Byzantine leader, which can send each node a
        // different epoch.
        if (cluster.clockErrorMs > clockErrorMaxMs) return;
        if (!synchronized || leader === null || traitors.has(leader) || traitors.has(entry.node)) return;
        latestClocks.set(entry.node, { epoch, term });
        for (const [node, otherClock] of latestClocks) {
          const epochsDiffer = otherClock.term === term && Math.abs(otherClock.epoch - epoch) > epochTolerance;
          // Skip nodes that are down. A node that crashed during a write still has a stale entry in `latestClocks`.
          if (epochsDiffer && cluster.isRunning?.(node) !== false)
            reportViolation(`${entry.node} is in epoch ${epoch}, ${node} in ${otherClock.epoch}`, entry.node);
        }
      },
    };
  },
};

// ── Synchronisation ──────────────────────────────────────────────────────────

/**
 * A node whose holdover has expired resynchronises within two beacons. The check is skipped if a message is lost or
 * late, or if a new fault occurs.
 */
export const soonResynchronized: Invariant = {
  promise:
    'a node that has been in holdover for too long resynchronises within one beacon interval of receiving a beacon',
  watch: ({ cluster, nowMs, traitors }, reportViolation) => {
    const { beaconIntervalMs, answerTimeoutMs } = cluster.parameters;
    const resyncTimeoutMs = beaconIntervalMs + answerTimeoutMs;
    /** The time at which each node first received a beacon after its holdover expired. */
    const receivedAtMs = new Map<string, number>();
    const isResyncing = (node: string): boolean =>
      cluster.isRunning(node) && cluster.facts(node).get(isResyncForcedFact) === true;
    const check = (node: string, sinceMs: number): void => {
      if (receivedAtMs.get(node) !== sinceMs) return;
      receivedAtMs.delete(node);
      if (isResyncing(node))
        reportViolation(`received a beacon ${resyncTimeoutMs} ms ago and is still not synchronised`, node);
    };
    return {
      entry: ({ type }) => {
        if (type === 'fault') receivedAtMs.clear();
      },
      heard: ({ from, to }, delaysMs) => {
        if (delaysMs.length > 0 && delaysMs.every((delayMs) => delayMs < answerTimeoutMs / 2)) return;
        receivedAtMs.delete(from);
        receivedAtMs.delete(to);
      },
      handled: ({ node, actor, event }) => {
        if (actor !== 'epoch' || event.type !== 'beacon.unconfirmed' || traitors.size > 0) return;
        if (receivedAtMs.has(node) || !isResyncing(node)) return;
        const sinceMs = nowMs();
        receivedAtMs.set(node, sinceMs);
        cluster.clock.after(resyncTimeoutMs, () => check(node, sinceMs));
      },
    };
  },
};

interface TimeRequestEvent {
  readonly type: string;
  readonly from: string;
  readonly nonce: Uint8Array;
}

/** A node rejects a replayed time request, which it recognises by the nonce. */
export const refusedReplays: Invariant = {
  promise: 'a replayed nonce is refused',
  watch: ({ cluster }, reportViolation) => {
    // Nodes remember a nonce for all epochs in which an old message could be accepted.
    const nonceRetentionEpochs = 2 * keyRetentionEpochs(cluster.parameters) + 1;
    /** The epoch in which each node accepted each request. A restart clears the node's entries. */
    const acceptedNonces = new Map<string, Map<string, number>>();
    return {
      entry: ({ node, type }) => {
        if (type === 'started') acceptedNonces.set(node, new Map());
      },
      handled: ({ node, actor, event }) => {
        if (actor !== 'epoch' || event.type !== 'timeRequest.received') return;
        const { from, nonce } = event as TimeRequestEvent;
        const nodeNonces = acceptedNonces.get(node);
        const key = `${from} ${toHex(nonce)}`;
        const epoch = cluster.epochNow(node);
        const acceptedInEpoch = nodeNonces?.get(key);
        if (acceptedInEpoch !== undefined && epoch - acceptedInEpoch < nonceRetentionEpochs)
          reportViolation(`answered ${from} twice for one nonce`, node);
        nodeNonces?.set(key, epoch);
      },
    };
  },
};
