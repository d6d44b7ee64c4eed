/** What an administrator can ask for, and the member list and revocations that each request leads to. */
import { IsochronError } from '../errors.ts';
import { validatorsOf } from '../tokens/groupKey.ts';
import { toServerUrls } from './multiaddr.ts';
import type { Observation, ServerAddress } from './observation.ts';
import { withRevocationsOf } from './rebuild.ts';
import { findAddressClash } from './servers.ts';
import {
  getMemberByName,
  withMember,
  withRemovedMember,
  withReplacedKeysRevoked,
  withRevokedGroupKey,
  withRevokedMember,
  withUpdatedMember,
} from './successor.ts';
import { type Member, MembershipError, membersMax, type Snapshot, type SnapshotFields } from './types.ts';

export type Edit =
  | { readonly kind: 'add' | 'replace'; readonly member: Member }
  | { readonly kind: 'remove' | 'revoke'; readonly name: string }
  | { readonly kind: 'change'; readonly name: string; readonly fields: Partial<Pick<Member, 'addresses' | 'mac'>> };

export type Intent = IntentOptions &
  (
    | { readonly type: 'edit'; readonly edits: readonly Edit[] }
    | { readonly type: 'renew' | 'bindParameters' | 'newLogins' | 'reissueCertificates' }
    /** Replaces the token key and the route secret. A revoked token key has no grace period. */
    | { readonly type: 'redeal'; readonly isRevoked?: boolean }
    /** `from` is an earlier membership, to which the cluster returns. */
    | { readonly type: 'handOver'; readonly from?: Snapshot | undefined }
    /** `validators` have the new keys. `copies` are the surviving memberships, whose revocations still apply. */
    | { readonly type: 'rebuild'; readonly validators: readonly Member[]; readonly copies: readonly Snapshot[] }
  );

interface IntentOptions {
  readonly acceptsLoss?: boolean;
  /** Leaves the keys that a replacement ends unrevoked, because their disk is known to be destroyed. */
  readonly isDiskDestroyed?: boolean;
  /** The number of validators that must sign a token. By default, it follows the number of validators. */
  readonly threshold?: number | undefined;
  /** The servers that get new files, and a new certificate. The membership omits some loopback addresses. */
  readonly servers?: readonly ServerAddress[] | undefined;
  /** The keys of former members to revoke, which releases up to 0.10 have left valid. */
  readonly formerKeys?: readonly string[];
}

/** An intent that cannot be carried out as it is. The CLI exits with code 2. */
export const invalidIntent = (message: string): IsochronError => new IsochronError('USAGE', 400, message);

const applyEdit = (current: SnapshotFields, edit: Edit): Partial<SnapshotFields> => {
  if ('member' in edit) {
    const { member } = edit;
    if (edit.kind === 'replace') return withUpdatedMember(current, member);
    if (current.members.some(({ name }) => name === member.name))
      throw invalidIntent(`${member.name} is already a member`);
    return withMember(current, member);
  }
  const { name } = edit;
  if (edit.kind === 'change') return withUpdatedMember(current, { ...getMemberByName(current, name), ...edit.fields });
  if (edit.kind === 'revoke') return withRevokedMember(current, name);
  if (current.tokenShares?.formerHolders?.includes(name) && current.members.every((member) => member.name !== name))
    throw new MembershipError(
      'MEMBERSHIP_UNKNOWN_MEMBER',
      'members',
      `${name} is already removed; finish the removal with: isochron membership apply`,
    );
  return withRemovedMember(current, name);
};

/** @throws IsochronError if an edit does not fit the members */
export const applyEdits = (current: SnapshotFields, edits: readonly Edit[]): SnapshotFields => {
  let next = current;
  for (const edit of edits) next = { ...next, ...applyEdit(next, edit) };
  if (next.members.length <= membersMax) return next;
  throw invalidIntent(`the cluster would have ${next.members.length} members, but the limit is ${membersMax}`);
};

/** A hand-over drops the oldest revoked keys beyond this number, so that the list cannot grow without bound. */
const retainedRevocationsMax = 2_000;

const applyIntent = (current: Snapshot, intent: Intent, { revokedMembers = [] }: Observation): SnapshotFields => {
  if (intent.type === 'edit') return applyEdits(current, intent.edits);
  if (intent.type === 'redeal' && intent.isRevoked) return { ...current, ...withRevokedGroupKey(current) };
  if (intent.type === 'rebuild') {
    const edits = intent.validators.map((member): Edit => ({ kind: 'replace', member }));
    return applyEdits({ ...current, ...withRevocationsOf(current, intent.copies) }, edits);
  }
  if (intent.type !== 'handOver') return current;
  // A hand-over ends the effect of inherited revocations, so it signs them. A rollback may be meant to undo them.
  const edits = current.members
    .filter(({ name, role }) => role !== 'validator' && revokedMembers.includes(name))
    .map(({ name }): Edit => ({ kind: 'revoke', name }));
  const { members, revoked = [] } = intent.from ?? applyEdits(current, edits);
  // The earlier membership may have removed a validator whose revocation was still due.
  const { formerKeys = [] } = intent.from?.tokenShares ?? {};
  return { ...current, members, revoked: [...revoked, ...formerKeys].slice(-retainedRevocationsMax) };
};

/** Returns the membership that the intent asks for, before any secret is replaced. @throws IsochronError */
export const intendedFields = (current: Snapshot, intent: Intent, observation: Observation): SnapshotFields => {
  const next = applyIntent(current, intent, observation);
  const { revoked = [] } = intent.isDiskDestroyed ? current : { ...next, ...withReplacedKeysRevoked(current, next) };
  return { ...next, revoked: [...revoked, ...(intent.formerKeys ?? [])] };
};

const listServers = ({ members }: SnapshotFields, unlisted: readonly ServerAddress[]): readonly ServerAddress[] =>
  validatorsOf(members).flatMap(({ addresses, name }) => {
    const listed = addresses.flatMap(toServerUrls).map((url) => ({ name, url }));
    return listed.length > 0 ? listed : (unlisted.find((server) => server.name === name) ?? []);
  });

export const withoutServers = (servers: readonly ServerAddress[], known: readonly ServerAddress[] = []) =>
  servers.filter(({ name, url }) => !known.some((server) => server.name === name && server.url === url));

/** A server that stays where it is needs no check, so that a cluster with an existing clash can be repaired. */
export const assertFreeAddresses = (
  current: SnapshotFields,
  next: SnapshotFields,
  { servers = [] }: Intent,
  { configuredServers, savedServers = [] }: Observation,
): void => {
  const before = listServers(current, [...savedServers, ...configuredServers]);
  const after = listServers(next, [...servers, ...savedServers, ...configuredServers]);
  const clash = findAddressClash(withoutServers(after, before), after);
  if (clash !== undefined) throw invalidIntent(clash);
};
