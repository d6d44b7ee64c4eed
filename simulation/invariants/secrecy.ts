/**
 * The invariants of forward secrecy for device keys (docs/security.md). `eavesdropper.ts` is the attacker. The last
 * guarantee, that keys still agree after key files are restored, is `keysAgree` under a `keyRestore` fault.
 */
import { clockFact } from '../../actors/facts.ts';
import { readEpochSecrets } from '../../actors/identity/epochSecrets.ts';
import { nodeActors } from '../../actors/nodeChildren.ts';
import { utf8 } from '../../protocol/bytes.ts';
import { keyRetentionEpochs } from '../../protocol/parameters.ts';
import { toLogField, withoutSecrets } from '../../runtime/observability/log/redact.ts';
import { toBoundedPlainData } from '../../runtime/observability/plain.ts';
import type { SimulatedCluster } from '../cluster.ts';
import { type Derivation, Eavesdropper } from '../eavesdropper.ts';
import type { TraceEntry } from '../trace.ts';
import type { Invariant } from './invariant.ts';

const describeKeys = ({ deviceMac, epoch }: Derivation): string => `the keys of ${deviceMac} for epoch ${epoch}`;

/**
 * Tracks the oldest epoch that each node may still retain. It follows the node's epoch at the previous check, because a
 * node needs a moment to erase an epoch. A stopped node keeps its last value.
 */
const trackRetention = (cluster: SimulatedCluster) => {
  const previousEpochs = new Map<string, number>();
  const oldestEpochs = new Map<string, number>();
  return {
    oldestEpoch: (node: string): number => oldestEpochs.get(node) ?? 0,
    entry: (entry: TraceEntry): void => {
      const isRestore = entry.type === 'fault' && entry.value.type === 'keyRestore' && entry.phase === 'ends';
      if (isRestore) oldestEpochs.delete(entry.node);
      if (isRestore || entry.type === 'started') previousEpochs.delete(entry.node);
    },
    look: (): void => {
      for (const node of cluster.nodes.filter((name) => cluster.isRunning(name))) {
        const epoch = cluster.facts(node).get(clockFact)?.epoch ?? 0;
        const settledEpoch = Math.min(epoch, previousEpochs.get(node) ?? 0);
        oldestEpochs.set(node, settledEpoch - keyRetentionEpochs(cluster.parameters));
        previousEpochs.set(node, epoch);
      }
    },
  };
};

/** Attacks the recorded messages, and the disk of each stolen node. At the end of the run, all nodes are stolen. */
export const pastKeysStaySecret: Invariant = {
  promise: 'a stolen node and a recording of all messages and disk writes reveal no expired key',
  watch: ({ cluster }, reportViolation) => {
    const eavesdropper = Eavesdropper.of(cluster);
    const retention = trackRetention(cluster);
    eavesdropper.listen({
      recovered: ({ how, keys }) => reportViolation(`a later theft reveals ${describeKeys(keys)}, because ${how}`),
    });
    const steal = (node: string): void => {
      const expiredKeys = eavesdropper.stealDisk(node).find(({ epoch }) => epoch < retention.oldestEpoch(node));
      if (expiredKeys !== undefined) reportViolation(`its disk reveals ${describeKeys(expiredKeys)}`, node);
    };
    return {
      entry: (entry) => {
        retention.entry(entry);
        if (entry.type === 'fault' && entry.value.type === 'theft' && entry.phase === 'begins') steal(entry.node);
      },
      look: retention.look,
      end: () => {
        for (const node of cluster.nodes) steal(node);
      },
    };
  },
};

/** Copies every node at the first periodic check, and from then on only listens. */
export const laterKeysStaySecret: Invariant = {
  promise: 'a thief who only listens learns no key that is derived after the theft',
  watch: ({ cluster }, reportViolation) => {
    let theftAtMs = Number.POSITIVE_INFINITY;
    Eavesdropper.of(cluster).listen({
      recovered: ({ how, keys }) => {
        if (keys.atMs > theftAtMs) reportViolation(`a listening thief learned ${describeKeys(keys)}, because ${how}`);
      },
    });
    return {
      look: () => {
        theftAtMs = Math.min(theftAtMs, cluster.clock.elapsed());
      },
    };
  },
};

/** The built-in actors that handle keys. Inspecting every event of the others would double the cost of a run. */
const keyActors: ReadonlySet<string> = new Set(['keyRotation', 'mat']);
const builtInActors: ReadonlySet<string> = new Set(nodeActors.keys());
const inspectedBytesMax = 65_536;

/** Searches everything that leaves a node, or that an operator can see, for K, Ks and nonces. */
export const noClearSecrets: Invariant = {
  promise: "no message, disk write, log line or inspection contains a device's keys or their nonce",
  watch: ({ cluster }, reportViolation) => {
    const eavesdropper = Eavesdropper.of(cluster);
    const search = (text: string, place: string, node: string): void => {
      for (const keys of eavesdropper.find(utf8(text)))
        reportViolation(`${place} has a secret of ${describeKeys(keys)}`, node);
    };
    eavesdropper.listen({
      sawInClear: ({ how, keys }, node) => reportViolation(`${how} has a secret of ${describeKeys(keys)}`, node),
    });
    cluster.taps.add({
      logged: (node, fields) => {
        const line = Object.fromEntries(Object.entries(fields).map(([name, value]) => [name, toLogField(value)]));
        search(withoutSecrets(JSON.stringify(line)), 'a log line', node);
      },
    });
    return {
      handled: ({ actor, context, event, node }) => {
        if (builtInActors.has(actor) && !keyActors.has(actor)) return;
        const { value } = toBoundedPlainData({ context, event }, inspectedBytesMax);
        search(JSON.stringify(value), `the inspection of ${actor}`, node);
      },
    };
  },
};

/** Checks that the secret under which an epoch's keys are stored is overwritten when the epoch expires. */
export const secretsAreErased: Invariant = {
  promise: 'a running validator has no secret for an expired epoch',
  watch: ({ cluster }, reportViolation) => {
    const retention = trackRetention(cluster);
    return {
      entry: retention.entry,
      look: () => {
        retention.look();
        for (const node of cluster.nodes.filter((name) => cluster.isRunning(name))) {
          const secret = readEpochSecrets(cluster.store(node)).find(({ epoch }) => epoch < retention.oldestEpoch(node));
          if (secret !== undefined)
            reportViolation(`it has the secret of epoch ${secret.epoch} in epoch ${cluster.epochNow(node)}`, node);
        }
      },
    };
  },
};
