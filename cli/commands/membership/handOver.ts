/** Signs a membership that replaces the keys of the administrator, the operator, the viewer and the host. */
import { clusterPaths } from '../../../cluster/files/clusterFiles.ts';
import type { Administrator, LoginKeys, SignedMembership } from '../../../cluster/files/nextMembership.ts';
import { secretFile } from '../../../cluster/files/write.ts';
import type { Membership } from '../../../cluster/membership/members.ts';
import { generateNkey } from '../../../protocol/identity/identity.ts';
import type { ExtensionField, SnapshotFields } from '../../../protocol/membership/types.ts';
import type { Context } from '../../context.ts';
import { findOutdatedNodes, rejectIfOutdated, signChange } from './signing.ts';

/**
 * Generates operator and viewer keys, and a host key unless a running node would ignore it.
 * @throws UsageError while nodes are running whose version would ignore `changedField`
 */
export const generateLoginKeys = async (
  { output, random }: Context,
  membership: Membership,
  changedField: ExtensionField,
): Promise<LoginKeys> => {
  await rejectIfOutdated(membership, changedField);
  const randomBytes = (length: number): Uint8Array => random.bytes(length);
  const userKeys = { operator: generateNkey(randomBytes), viewer: generateNkey(randomBytes) };
  const outdatedNodes = await findOutdatedNodes(membership, 'host_login');
  if (outdatedNodes.length === 0) return { ...userKeys, host: generateNkey(randomBytes) };
  output.warn(
    `keys/host.nk stays valid, because an earlier version runs on ${outdatedNodes.join(', ')}; to replace that key too, upgrade them and repeat this command`,
  );
  return userKeys;
};

/** Returns the signed membership with its new administrator. @throws FileError without the system key */
export const signHandOver = async (
  context: Context,
  membership: Membership,
  change: Partial<SnapshotFields>,
  options: Parameters<typeof signChange>[4],
): Promise<SignedMembership & { readonly admin: Administrator }> => {
  const people = await generateLoginKeys(context, membership, 'routes');
  const admin = generateNkey((length) => context.random.bytes(length));
  const signed = signChange(context, membership, admin, change, { ...options, isHandOver: true, people });
  const adminKeyFile = secretFile(clusterPaths(membership.files.dir).key('admin'), `${admin.seed}\n`);
  return { ...signed, admin, drafts: [adminKeyFile, ...signed.drafts] };
};
