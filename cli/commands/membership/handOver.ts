/** Signs a membership that replaces the keys of the administrator, the operator, the viewer and the host. */

import { clusterPaths } from '../../../cluster/files/clusterFiles.ts';
import type { Administrator, LoginKeys, SignedMembership } from '../../../cluster/files/nextMembership.ts';
import type { DealtShares } from '../../../cluster/files/tokenKey.ts';
import { secretFile } from '../../../cluster/files/write.ts';
import type { Membership } from '../../../cluster/membership/members.ts';
import { fetchChecks } from '../../../cluster/membership/placement.ts';
import { generateNkey } from '../../../protocol/identity/identity.ts';
import type { ChangePlan } from '../../../protocol/membership/plan.ts';
import { effectiveRebuild } from '../../../protocol/membership/rebuild.ts';
import { withRevokedMember } from '../../../protocol/membership/successor.ts';
import type { SnapshotFields } from '../../../protocol/membership/types.ts';
import type { Context } from '../../context.ts';
import { planValidatorChange, signChange } from './signing.ts';

/** Generates the operator, viewer and host keys. */
export const generateLoginKeys = ({ random }: Context): LoginKeys => {
  const generate = () => generateNkey((length) => random.bytes(length));
  return { operator: generate(), viewer: generate(), host: generate() };
};

/**
 * Adds the device revocations that a rebuilt cluster has inherited, because a hand-over ends their effect. A rollback
 * to an earlier membership only warns, because it may be meant to undo them.
 */
export const withInheritedRevocations = async (
  { output }: Context,
  { connection, currentMembership: { snapshot } }: Membership,
  base: SnapshotFields,
): Promise<SnapshotFields> => {
  if (effectiveRebuild(snapshot) === undefined) return base;
  const checks = connection === undefined ? [] : await fetchChecks(connection.bus, snapshot);
  output.warn(
    'after this hand-over, devices can no longer report revocations that the rebuild has missed; check the members with isochron membership show, and revoke any such device again',
  );
  const revokedNames = new Set(checks.map(({ revokedMember }) => revokedMember));
  let next = base;
  for (const { name, role } of base.members.filter((member) => revokedNames.has(member.name))) {
    if (role !== 'validator' && base === snapshot) next = { ...next, ...withRevokedMember(next, name) };
    else output.warn(`${name} was revoked before the rebuild, and status will stop reporting that; revoke it again`);
  }
  return next;
};

interface SignedHandOver extends SignedMembership {
  /** The new administrator. */
  readonly admin: Administrator;
  readonly plan: ChangePlan;
  readonly tokenKey: DealtShares;
}

/**
 * Plans and signs a hand-over. It always replaces the route secret, because the CA is replaced only together with that
 * secret, and the devices of a rebuilt cluster may accept only the certificates of a new CA.
 * @throws FileError without the system key
 */
export const signHandOver = async (
  context: Context,
  membership: Membership,
  change: Partial<SnapshotFields> & Pick<SnapshotFields, 'members'>,
  options: Omit<NonNullable<Parameters<typeof signChange>[4]>, 'tokenKey'>,
): Promise<SignedHandOver> => {
  const { plan, tokenKey } = await planValidatorChange(context, membership, { ...change, rotatesSecrets: true });
  const people = generateLoginKeys(context);
  const admin = generateNkey((length) => context.random.bytes(length));
  const signed = signChange(context, membership, admin, change, { ...options, isHandOver: true, people, tokenKey });
  const adminKeyFile = secretFile(clusterPaths(membership.files.dir).key('admin'), `${admin.seed}\n`);
  return { ...signed, admin, plan, tokenKey, drafts: [adminKeyFile, ...signed.drafts] };
};
