/** Tells the administrator which validators do not enforce a revocation, and what they still accept. */
import type { SignedMembership } from '../../../cluster/files/nextMembership.ts';
import type { PushResult } from '../../../cluster/membership/heldMembership.ts';
import { equalBytes } from '../../../protocol/crypto.ts';
import { diffMemberships } from '../../../protocol/membership/successor.ts';
import { exposesValidatorSecrets, formerDevices, trustedKeysOf } from '../../../protocol/membership/trust.ts';
import { Members, type Snapshot, validatorNamesOf } from '../../../protocol/membership/types.ts';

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
  const listNodes = (isMatch: (result: PushResult) => boolean): string =>
    remainingResults.flatMap((result) => (isMatch(result) ? [result.node] : [])).join(', ');
  const outdated = listNodes(({ ignores }) => ignores?.includes('revocation') === true);
  const uninformed = listNodes(({ error, ignores }) => error !== null && ignores === undefined);
  return [
    outdated && `${outdated}: an earlier release keeps accepting ${stillAccepted} until they expire; upgrade it`,
    uninformed &&
      `${uninformed}: did not confirm the change; until it receives it, it accepts ${stillAccepted}, and can issue tokens that the others accept`,
    isValidatorRevoked && !hasNewGroupKey
      ? 'the token key was not replaced; if the revoked validator can sign with it alone, upgraded validators reject all tokens until you run isochron mat redeal'
      : '',
  ].filter((warning) => warning !== '');
};

/** Returns warnings about certificates that stay valid although the change should end them. */
export const certificateWarnings = (
  { hasNewCa, snapshot, warnings = [] }: SignedMembership,
  pushResults: readonly PushResult[],
): readonly string[] => {
  const outdated = validatorNamesOf(snapshot).filter((name) =>
    pushResults.some(({ ignores, node }) => node === name && ignores?.includes('ca')),
  );
  if (!hasNewCa || outdated.length === 0) return warnings;
  return [
    ...warnings,
    `${outdated.join(', ')}: an earlier release keeps trusting the old CA, and can send the new route secret to a stolen certificate; upgrade it, and then run isochron mat redeal`,
  ];
};
