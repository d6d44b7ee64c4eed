/**
 * Decides an administrator's next step in a ledger recovery, which lets the current validators continue a ledger whose
 * validator set has lost its quorum. `isochron ledger recover` and the simulator both use it.
 */

import { askVerb } from '../../bus/askVerb.ts';
import type { Bus } from '../../bus/bus.ts';
import { IsochronError, ignoreIsochronError } from '../../protocol/errors.ts';
import { ValidatorSet } from '../../protocol/ledger/certificate.ts';
import {
  ledgerValidatorsOf,
  needsRecovery,
  type RecoveryFields,
  validatorsWithKeys,
} from '../../protocol/ledger/recovery.ts';
import type { LedgerStatus } from '../../protocol/ledger/verbs.ts';
import { type Member, type Snapshot, validatorNamesOf } from '../../protocol/membership/types.ts';

export type RecoveryPlan = Pick<RecoveryFields, 'chain' | 'set' | 'afterHeight' | 'voters'>;

/** The current validators whose keys are in the set that has lost its quorum. */
export interface Survivors {
  /** Those that have their stored votes. Only they can vouch that no committed block is missing. */
  readonly withVotes: RecoveryFields['voters'];
  /** The names of the others, for example after the loss of `data.sqlite`. */
  readonly withoutVotes: readonly string[];
}

export type RecoveryStep =
  | { readonly type: 'wait'; readonly reason: string }
  | { readonly type: 'authorise'; readonly plan: RecoveryPlan; readonly survivors: Survivors }
  | { readonly type: 'done'; readonly height: number };

/** Returns the status of a validator that is voting, or the reason why it is not ready. */
const fetchReadyStatus = async (bus: Bus, name: string): Promise<LedgerStatus | string> => {
  let status: LedgerStatus;
  try {
    status = await askVerb(bus, name, 'ledger.status', {});
  } catch (error) {
    if (!(error instanceof IsochronError)) throw error;
    return `${name} is not responding (${error.code}); start it, or remove it from the membership`;
  }
  return status.votes ? status : `${name} is not voting (${status.reason ?? status.state})`;
};

/**
 * Tells idle validators that have missed a block to sync. A stalled ledger has no proposals that would reveal the gap,
 * and their next poll can be minutes away. A failed request is repeated by the next step.
 */
const syncLaggingValidators = async (
  bus: Bus,
  names: readonly string[],
  statuses: readonly LedgerStatus[],
): Promise<void> => {
  const highestHeight = Math.max(...statuses.map(({ height }) => height));
  const laggingNames = names.filter((_, index) => {
    const status = statuses[index];
    // `inStep` means that the validator believes that it is up to date.
    return status?.state === 'inStep' && status.height < highestHeight && status.nextSet?.needsRecovery === true;
  });
  await Promise.all(laggingNames.map((name) => askVerb(bus, name, 'ledger.start', {}).catch(ignoreIsochronError)));
};

/**
 * Asks every validator of the membership for its last block, and decides what the administrator must do next.
 * @throws RecoveryError
 */
export const nextRecoveryStep = async (bus: Bus, membership: Snapshot): Promise<RecoveryStep> => {
  const names = validatorNamesOf(membership);
  const replies = await Promise.all(names.map((name) => fetchReadyStatus(bus, name)));
  const reason = replies.find((reply) => typeof reply === 'string');
  if (reason !== undefined) return { type: 'wait', reason };
  const statuses = replies.filter((reply) => typeof reply !== 'string');
  await syncLaggingValidators(bus, names, statuses);
  const [firstStatus] = statuses;
  const tips = new Set(statuses.map(({ hash, nextSet }) => JSON.stringify([hash, nextSet])));
  if (firstStatus?.nextSet == null || tips.size > 1)
    return { type: 'wait', reason: 'the validators do not have the same last block and membership' };
  const set = new ValidatorSet(firstStatus.nextSet.number, validatorsWithKeys(firstStatus.nextSet.keys));
  const voters = ledgerValidatorsOf(membership);
  if (needsRecovery(set, voters) !== firstStatus.nextSet.needsRecovery)
    return {
      type: 'wait',
      reason: 'the validators have a different membership; if it has just changed, repeat the command',
    };
  if (!firstStatus.nextSet.needsRecovery) return { type: 'done', height: firstStatus.height };
  const survivingMembers = membership.members.filter(({ peerKey }) => set.indexOf(peerKey) >= 0);
  const hasLostVotes = ({ name }: Member): boolean => statuses[names.indexOf(name)]?.hasVoted === false;
  const survivors = {
    withVotes: ledgerValidatorsOf({ members: survivingMembers.filter((member) => !hasLostVotes(member)) }),
    withoutVotes: survivingMembers.filter(hasLostVotes).map(({ name }) => name),
  };
  const plan = { chain: membership.clusterId, set, afterHeight: firstStatus.height, voters };
  return { type: 'authorise', plan, survivors };
};
