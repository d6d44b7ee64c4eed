/** Tells the administrator which validators do not enforce a revocation, and what they still accept. */
import type { PushResult } from '../../../cluster/membership/heldMembership.ts';
import { equalBytes } from '../../../protocol/crypto.ts';
import { diffMemberships } from '../../../protocol/membership/successor.ts';
import { exposesValidatorSecrets, formerDevices, trustedKeysOf } from '../../../protocol/membership/trust.ts';
import { Members, type Snapshot } from '../../../protocol/membership/types.ts';

/** Checks whether a change revokes the key of a member or an operator, or a validator's secrets. */
export const isRevocation = (before: Snapshot, after: Snapshot): boolean => {
  const { revoked } = diffMemberships(before, after);
  const isValidatorRevoked = exposesValidatorSecrets(trustedKeysOf(new Members(before)), new Members(after));
  return revoked.length > 0 || isValidatorRevoked;
};

/** Returns warnings about the validators that keep accepting what the change revokes. */
export const revocationWarnings = (
  before: Snapshot,
  after: Snapshot,
  pushResults: readonly PushResult[],
): readonly string[] => {
  const trustedKeys = trustedKeysOf(new Members(before));
  const members = new Members(after);
  const isValidatorRevoked = exposesValidatorSecrets(trustedKeys, members);
  const hasNewGroupKey = !equalBytes(before.groupKey, after.groupKey);
  const deviceNames = formerDevices(trustedKeys, members).map(({ name }) => name);
  const stillAccepted = [
    ...(isValidatorRevoked
      ? ['tokens signed with the previous token key', 'the device keys of the current epochs']
      : []),
    ...(deviceNames.length > 0 ? [`the current keys and tokens of ${deviceNames.join(', ')}`] : []),
  ].join(' and ');
  if (stillAccepted === '') return [];
  const remainingResults = pushResults.filter(({ node }) =>
    members.validators.some(({ name, peerId }) => name === node && trustedKeys.validators[name] === peerId),
  );
  const uninformed = remainingResults.flatMap(({ error, node }) => (error === null ? [] : node)).join(', ');
  return [
    uninformed &&
      `${uninformed}: did not confirm the change; until it receives it, it accepts ${stillAccepted}, and can issue tokens that the others accept`,
    isValidatorRevoked && !hasNewGroupKey
      ? 'the token key was not replaced; if the revoked validator can sign with it alone, the validators reject all tokens until you run isochron mat redeal'
      : '',
  ].filter((warning) => warning !== '');
};
