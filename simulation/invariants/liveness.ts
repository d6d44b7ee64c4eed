/**
 * Liveness invariants. Once all faults have ended, every part of the cluster must make progress again by a deadline,
 * without operator intervention other than `ledger recover` after a key loss. The invariants also generate load while
 * the faults are active.
 *
 * Each invariant's `missing` callback describes the progress that is still lacking. `healed` is called when the last
 * fault ends, and `look` is called periodically.
 */
import { clockFact, leaderFact, membersFact } from '../../actors/facts.ts';
import { keyring } from '../../actors/identity/keyring.ts';
import { currentSnapshot } from '../../actors/membership/currentSnapshot.ts';
import { revocations } from '../../actors/tokens/revocations.ts';
import { toHex } from '../../protocol/bytes.ts';
import { ignoreIsochronError } from '../../protocol/errors.ts';
import type { SimulatedCluster } from '../cluster.ts';
import type { SimulatedOperator } from '../operator.ts';
import type { Invariant, Watcher } from './invariant.ts';
import { blocksAreFinal } from './ledger.ts';
import { runningValidators } from './testTokens.ts';

/** Runs `work` at every `period`-th periodic check until the faults end. Its failures are expected and ignored. */
const repeatDuringFaults = (period: number, work: () => Promise<unknown>): Pick<Watcher, 'look' | 'healed'> => {
  let callCount = 0;
  let isHealed = false;
  return {
    look: () => {
      if (!isHealed && ++callCount % period === 0) void work().catch(ignoreIsochronError);
    },
    healed: () => {
      isHealed = true;
    },
  };
};

/**
 * Number of periodic checks between two operations of each kind. The numbers are coprime, so that the operations
 * overlap in many combinations.
 */
const operationPeriods = { revocation: 3, token: 4, membership: 5 } as const;

/** Lists each node's value, or returns undefined if all values are equal. */
const describeDisagreement = (
  nodes: readonly string[],
  valueAt: (node: string, index: number) => unknown,
): string | undefined => {
  const values = nodes.map(valueAt);
  return new Set(values).size === 1 ? undefined : nodes.map((node, index) => `${node}: ${values[index]}`).join(', ');
};

/** A device is left out, because it may still have the epoch from before a rebuild. */
const latestEpoch = (cluster: SimulatedCluster): number =>
  Math.max(...runningValidators(cluster).map((node) => cluster.epochNow(node)));

const leaderIsElected: Invariant = {
  promise: 'after all faults, the validators follow one leader',
  watch: ({ cluster, operator: { validators } }) => ({
    missing: () => {
      const leaders = validators.map((node) => cluster.facts(node).get(leaderFact));
      if (!leaders.some((leader) => leader?.self)) return 'no validator is the leader';
      return describeDisagreement(
        validators,
        (_, index) => `${leaders[index]?.name ?? 'no leader'} in term ${leaders[index]?.term ?? 0}`,
      );
    },
  }),
};

const epochsAgree: Invariant = {
  promise: 'after all faults, all nodes are synchronised and in the same epoch',
  watch: ({ cluster }) => ({
    missing: () => {
      const unsyncedNode = cluster.nodes.find((node) => !cluster.isSynchronized(node));
      if (unsyncedNode !== undefined) return `${unsyncedNode} is not synchronised`;
      return describeDisagreement(cluster.nodes, (node) => {
        const clock = cluster.facts(node).get(clockFact);
        return `epoch ${clock?.epoch} from ${clock?.head}`;
      });
    },
  }),
};

const keysRotate: Invariant = {
  promise: 'after all faults, validators and devices derive the keys of a new epoch',
  watch: ({ cluster, operator: { devices } }) => {
    let healedInEpoch = 0;
    const lacksKeys = (node: string, epoch: number): boolean => {
      const nodeKeyring = keyring.of(cluster.world(node));
      if (devices.includes(node))
        return nodeKeyring.findReceivedKeys(epoch, toHex(cluster.member(node).mac)) === undefined;
      return devices.some(
        (device) => nodeKeyring.findDerivedKeys(epoch, toHex(cluster.member(device).mac)) === undefined,
      );
    };
    return {
      healed: () => {
        healedInEpoch = latestEpoch(cluster);
      },
      missing: () => {
        const epoch = latestEpoch(cluster);
        if (epoch <= healedInEpoch) return `no epoch has begun after epoch ${healedInEpoch}`;
        const node = cluster.nodes.find((name) => lacksKeys(name, epoch));
        return node && `${node} lacks the keys for epoch ${epoch}`;
      },
    };
  },
};

const tokensAreIssued: Invariant = {
  promise: 'after all faults, every validator issues a token that all validators accept',
  watch: ({ operator }) => {
    const pendingIssuers = new Set(operator.validators);
    return {
      ...repeatDuringFaults(operationPeriods.token, () => operator.issueToken(operator.nextValidator())),
      missing: async () => {
        for (const issuer of pendingIssuers) {
          const { token } = await operator.issueToken(issuer);
          for (const node of operator.validators) {
            const { valid, reason } = await operator.ask(node, 'mat.verify', { token });
            if (!valid) return `${node} rejects a token issued by ${issuer}: ${reason}`;
          }
          pendingIssuers.delete(issuer);
        }
        return undefined;
      },
    };
  },
};

const devicesReturn: Invariant = {
  promise: 'after all faults, every device gets a token, and trusts no revoked validator',
  watch: ({ cluster, operator }) => {
    const pendingDevices = new Set(operator.devices);
    return {
      missing: async () => {
        for (const device of pendingDevices) {
          const members = cluster.facts(device).get(membersFact);
          const former = members?.validators.find(
            ({ name, peerId }) =>
              operator.validators.includes(name) && peerId !== cluster.member(name).member.publicKey,
          );
          if (former !== undefined) return `${device} trusts the revoked keys of ${former.name}`;
          const request = operator.requestTokenAs(device, operator.nextValidator());
          if (request === undefined) return `${device} has no keys`;
          await request;
          pendingDevices.delete(device);
        }
        return undefined;
      },
    };
  },
};

/**
 * Creates a function that returns the token IDs revoked so far. It revokes a new ID in each epoch, because revocations
 * expire.
 */
const createRevoker = (cluster: SimulatedCluster, operator: SimulatedOperator): (() => Promise<readonly string[]>) => {
  const ids: string[] = [];
  let revokedInEpoch = -1;
  return async () => {
    const epoch = latestEpoch(cluster);
    if (epoch !== revokedInEpoch) ids.push(await operator.revoke());
    revokedInEpoch = epoch;
    return ids;
  };
};

const revocationsSpread: Invariant = {
  promise: 'after all faults, a revocation reaches every validator',
  watch: ({ cluster, operator }) => {
    const getRevokedIds = createRevoker(cluster, operator);
    const revocationList = (node: string) => revocations.of(cluster.world(node)).inMemory;
    return {
      ...repeatDuringFaults(operationPeriods.revocation, () => operator.revoke()),
      missing: async () => {
        const id = (await getRevokedIds()).at(-1) ?? '';
        const laggingValidator = operator.validators.find((node) => !revocationList(node).has(id));
        if (laggingValidator !== undefined) return `${laggingValidator} has not received the latest revocation`;
        // Compare the totals too. Revocations made during the faults missed some validators, and only gossip can repair
        // that.
        const epoch = latestEpoch(cluster);
        return describeDisagreement(operator.validators, (node) => `${revocationList(node).count(epoch)} revocations`);
      },
    };
  },
};

const membershipChanges: Invariant = {
  promise: 'after all faults, a membership change reaches every node',
  watch: ({ cluster, operator }) => {
    let seq: number | undefined;
    return {
      ...repeatDuringFaults(operationPeriods.membership, () => operator.changeMembership()),
      missing: async () => {
        seq ??= await operator.changeMembership();
        const node = cluster.nodes.find((name) => currentSnapshot(cluster.world(name))?.snapshot.seq !== seq);
        return node && `${node} does not have membership ${seq}`;
      },
    };
  },
};

/**
 * The ledger commits a new block. That block must contain a revocation made after the faults, which rules out a block
 * left over from before the recovery.
 */
const ledgerGrows: Invariant = {
  promise: 'after all faults, every validator has a new ledger block',
  watch: ({ cluster, operator }) => {
    const { validators } = operator;
    const getRevokedIds = createRevoker(cluster, operator);
    let hasGrown = false;
    return {
      // Attempt ledger recovery during the faults too, so that faults can interrupt a recovery in progress.
      look: () => void operator.recoverLedger().catch(ignoreIsochronError),
      missing: async () => {
        const keys = hasGrown ? [] : (await getRevokedIds()).map((id) => `revoked.${id}`);
        const statuses = await Promise.all(validators.map((node) => operator.ask(node, 'ledger.status', {})));
        const nonVoterIndex = statuses.findIndex(({ votes: isVoting }) => !isVoting);
        if (nonVoterIndex >= 0)
          return `${validators[nonVoterIndex]} is not voting: ${statuses[nonVoterIndex]?.reason ?? statuses[nonVoterIndex]?.state}`;
        const mismatch = describeDisagreement(
          validators,
          (_, index) => `block ${statuses[index]?.height} ${statuses[index]?.hash}`,
        );
        if (mismatch !== undefined || hasGrown) return mismatch;
        const height = statuses[0]?.height ?? 0;
        const block = height === 0 ? undefined : await operator.ask(operator.nextValidator(), 'ledger.show', {});
        hasGrown = block?.entries.some(({ key }) => keys.includes(key)) ?? false;
        return hasGrown ? undefined : `the ledger has stalled at height ${height}`;
      },
    };
  },
};

/** The invariants that are checked in addition to `invariants` in scenarios that set `liveness`. */
export const livenessInvariants: readonly Invariant[] = [
  leaderIsElected,
  epochsAgree,
  keysRotate,
  tokensAreIssued,
  devicesReturn,
  revocationsSpread,
  membershipChanges,
  ledgerGrows,
  blocksAreFinal,
];
