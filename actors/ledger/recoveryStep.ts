/** The administrator's side of a ledger recovery, which `isochron ledger recover` and the simulator share. */
import type { Bus } from '../../bus/bus.ts';
import { askVerb } from '../../bus/requester.ts';
import { IsochronError } from '../../protocol/errors.ts';
import { ValidatorSet } from '../../protocol/ledger/certificate.ts';
import {
  ledgerValidatorsOf,
  needsRecovery,
  RecoveryError,
  type RecoveryFields,
  validatorsWithKeys,
} from '../../protocol/ledger/recovery.ts';
import type { LedgerStatus } from '../../protocol/ledger/verbs.ts';
import { type Snapshot, validatorNamesOf } from '../../protocol/membership/types.ts';

export type RecoveryPlan = Pick<RecoveryFields, 'chain' | 'set' | 'afterHeight' | 'voters'>;

export type RecoveryStep =
  | { readonly type: 'wait'; readonly reason: string }
  | { readonly type: 'authorise'; readonly plan: RecoveryPlan }
  | { readonly type: 'done'; readonly height: number };

/**
 * Returns the status of a validator that is voting, or the reason why it is not ready.
 * @throws RecoveryError if it runs an earlier release, which could not verify the recovered chain
 */
const fetchReadyStatus = async (bus: Bus, name: string): Promise<LedgerStatus | string> => {
  let status: LedgerStatus;
  try {
    status = await askVerb(bus, name, 'ledger.status', {});
  } catch (error) {
    if (!(error instanceof IsochronError)) throw error;
    return `${name} is not responding (${error.code}); start it, or remove it from the membership`;
  }
  if (status.nextSet === undefined) throw new RecoveryError(`${name} runs an earlier release; upgrade it first`);
  return status.votes ? status : `${name} is not voting (${status.reason ?? status.state})`;
};

/**
 * Asks every validator of the membership for its last block, and decides what the administrator must do next.
 * @throws RecoveryError
 */
export const nextRecoveryStep = async (bus: Bus, membership: Snapshot): Promise<RecoveryStep> => {
  const replies = await Promise.all(validatorNamesOf(membership).map((name) => fetchReadyStatus(bus, name)));
  const reason = replies.find((reply) => typeof reply === 'string');
  if (reason !== undefined) return { type: 'wait', reason };
  const statuses = replies.filter((reply) => typeof reply !== 'string');
  const [first] = statuses;
  const tips = new Set(statuses.map(({ hash, nextSet }) => JSON.stringify([hash, nextSet])));
  if (first?.nextSet == null || tips.size > 1)
    return { type: 'wait', reason: 'the validators do not have the same last block and membership' };
  const set = new ValidatorSet(first.nextSet.number, validatorsWithKeys(first.nextSet.keys));
  const voters = ledgerValidatorsOf(membership);
  if (!needsRecovery(set, voters)) return { type: 'done', height: first.height };
  return { type: 'authorise', plan: { chain: membership.clusterId, set, afterHeight: first.height, voters } };
};
