/** The rules for one attempted membership change, stated independently of the planner. `plannerModel.ts` applies them. */
import assert from 'node:assert/strict';
import { planLines } from '../../../cluster/membership/planText.ts';
import type { IsochronError } from '../../../protocol/errors.ts';
import type { Intent } from '../../../protocol/membership/intent.ts';
import type { Observation } from '../../../protocol/membership/observation.ts';
import type { ChangePlan } from '../../../protocol/membership/plan.ts';
import { generationOf } from '../../../protocol/membership/rebuild.ts';
import { nextRank } from '../../../protocol/membership/successor.ts';
import type { Member, Snapshot } from '../../../protocol/membership/types.ts';
import { validatorsOf } from '../../../protocol/tokens/groupKey.ts';

interface Attempt {
  readonly base: Snapshot;
  readonly intent: Intent;
  readonly observation: Observation;
  /** The unsigned value of `matRegion` in the administrator's file. */
  readonly edit: string | undefined;
}

const editOf = (intent: Intent) => (intent.type === 'edit' ? intent.edits[0] : undefined);
const regionOf = ({ settings }: Snapshot) => settings?.parameters.matRegion;
const keysOf = (members: readonly Member[]) => members.flatMap(({ natsKey, peerId }) => [natsKey, peerId]);
const entriesOf = (members: readonly Member[]) => members.map((m) => [m.name, m.peerId, m.mac, m.addresses].join());

const expectedMembers = ({ base: { members }, intent }: Attempt): readonly Member[] => {
  const edit = editOf(intent);
  if (intent.type === 'handOver') return intent.from?.members ?? members;
  if (edit?.kind === 'add') return [...members, edit.member];
  const replacements = [
    ...(intent.type === 'rebuild' ? intent.validators : []),
    ...(edit?.kind === 'replace' ? [edit.member] : []),
  ];
  return members.flatMap((member) => {
    if (edit === undefined || !('name' in edit) || edit.name !== member.name)
      return replacements.find(({ name }) => name === member.name) ?? member;
    return edit.kind === 'change' ? { ...member, ...edit.fields } : [];
  });
};

/** The region that the next membership must have. */
const expectedRegion = ({ base, edit, intent }: Attempt) => {
  if (intent.type === 'renew' || intent.type === 'bindParameters') return edit ?? regionOf(base);
  return regionOf((intent.type === 'handOver' && intent.from) || base);
};

const hasEffect = (attempt: Attempt): boolean => {
  const { base, intent, observation } = attempt;
  if (intent.type === 'renew') return observation.hasSystemKey === true || expectedRegion(attempt) !== regionOf(base);
  return intent.type !== 'edit' || entriesOf(expectedMembers(attempt)).join() !== entriesOf(base.members).join();
};

const hasDuplicates = (values: readonly string[]): boolean => new Set(values).size < values.length;

/** Every refusal needs a known reason, so that an unknown observation blocks only what could lose data. */
export const assertRefusal = (attempt: Attempt, error: IsochronError): void => {
  const { base, intent, observation } = attempt;
  const members = expectedMembers(attempt);
  const isDeparture = validatorsOf(base.members).some(({ peerId }) => !keysOf(members).includes(peerId));
  const isRebuildKnownToLose = observation.survivor !== undefined || observation.localNames.length > 0;
  const mayLose = intent.type === 'rebuild' ? isRebuildKnownToLose : intent.type === 'edit' && isDeparture;
  const reasons: Record<string, unknown> = {
    ONLY_COPY: mayLose && !intent.acceptsLoss,
    MEMBERSHIP_UNCHANGED: !hasEffect(attempt),
    MEMBERSHIP_NO_VALIDATOR: validatorsOf(members).length === 0,
    PARAMETER_INVALID: intent.type === 'renew' && attempt.edit && !base.settings?.hasBindingParameters,
    USAGE:
      hasDuplicates(members.flatMap(({ addresses, name }) => [name, ...addresses])) ||
      (intent.isDiskDestroyed && observation.responding?.length),
  };
  assert(reasons[error.code], `${intent.type} is refused without a reason: ${error.code}: ${error.message}`);
};

/** A change has an effect, and alters nothing that its intent does not ask for. */
export const assertFields = (attempt: Attempt, plan: ChangePlan, next: Snapshot): void => {
  const { base, intent } = attempt;
  assert(hasEffect(attempt), 'a change without an effect is signed');
  assert.deepEqual(entriesOf(next.members), entriesOf(expectedMembers(attempt)));
  assert(!hasDuplicates(next.members.flatMap(({ addresses }) => addresses)), 'two validators have one address');
  assert(nextRank(next) >= nextRank(base), 'a rank will be reused');
  assert.equal(regionOf(next), expectedRegion(attempt));
  const sources = [base, intent.type === 'handOver' ? intent.from : undefined];
  const isBinding = intent.type === 'bindParameters' || sources.some((from) => from?.settings?.hasBindingParameters);
  assert.equal(next.settings?.hasBindingParameters === true, isBinding, 'the parameters change their binding');
  assert.equal(next.signsAlone, base.signsAlone);
  const completesRestore = editOf(intent)?.kind === 'replace' && attempt.observation.restoredRank !== undefined;
  const isHandOver = ['handOver', 'rebuild'].includes(intent.type) || (completesRestore && plan.isRebuild);
  assert.equal(generationOf(next) > generationOf(base), isHandOver, 'the administrator changes, or fails to');
  const [before = [], after = []] = [base, next].map(({ members }) => keysOf(validatorsOf(members)));
  const needsNewKey = isHandOver || intent.type === 'redeal' || before.join() !== after.join();
  assert.equal(next.groupKey.join() !== base.groupKey.join(), needsNewKey, 'the token key changes, or fails to');
  const pausesLedger = 3 * before.filter((key) => after.includes(key)).length <= 2 * before.length;
  const listsPause = planLines(plan).some((line) => line.includes('ledger'));
  assert.equal(listsPause, pausesLedger && intent.type !== 'rebuild', 'the review is wrong about the ledger');
};

/** A key that leaves is revoked at once. Only a removed validator's waits, until the route secret must be replaced. */
export const assertKeys = ({ base, intent }: Attempt, plan: ChangePlan, next: Snapshot): void => {
  const listed = keysOf(next.members);
  const wasPending = base.tokenShares?.formerKeys ?? [];
  const mayWait = [
    ...(intent.type === 'redeal' || plan.isHandOver ? [] : wasPending),
    ...(editOf(intent)?.kind === 'remove' ? keysOf(validatorsOf(base.members)) : []),
  ];
  const isRollback = intent.type === 'handOver' && intent.from !== undefined;
  const dueKeys = (isRollback && intent.from?.tokenShares?.formerKeys) || [];
  for (const key of [...keysOf(base.members), ...(base.revoked ?? []), ...wasPending, ...dueKeys]) {
    const isPending = mayWait.includes(key) && next.tokenShares?.formerKeys?.includes(key);
    const isListed =
      isRollback && !dueKeys.includes(key) && plan.unrevokedKeys.includes(key) && plan.warnings.length > 0;
    const isDestroyed = intent.isDiskDestroyed && keysOf(base.members).includes(key);
    assert(
      listed.includes(key) || next.revoked?.includes(key) || isPending || isListed || isDestroyed,
      'a departed key stays valid',
    );
  }
};
