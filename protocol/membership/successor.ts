/**
 * Builds the next membership snapshot, and decides which of two snapshots wins. The order is total, so nodes that have
 * seen the same snapshots agree regardless of the order in which they received them.
 *
 * A snapshot is one version of the member list, signed by an administrator. A validator is a member that can become the
 * leader, and its rank is a number that no other validator ever gets. The group key, or token key, signs the tokens
 * that admit devices.
 */

import { compareBytes, toHex } from '../bytes.ts';
import { equalBytes } from '../crypto.ts';
import { encodeNkeyPublic } from '../nkeys.ts';
import { formatRfc3339Nano, parseRfc3339Nano } from './envelope.ts';
import { type Member, MembershipError, type Snapshot, type SnapshotFields } from './types.ts';

// ── Changes ──────────────────────────────────────────────────────────────────

const nsPerMs = 1_000_000n;
const highestRank = 255;

/** Returns the two public keys with which a member logs in and signs, which are revoked together. */
export const loginKeysOf = ({ natsKey, peerId }: Member): readonly string[] => [peerId, natsKey];

/** Returns the fields of the snapshot that follows `current`, with `change` applied, ready for signing. */
export const nextSnapshot = (current: Snapshot, nowMs: number, change: Partial<SnapshotFields>): SnapshotFields => {
  const { adminProof: _proof, hash: prevHash, issuerPeerId: _issuer, weight: _weight, ...fields } = current;
  const nowNs = BigInt(Math.floor(nowMs)) * nsPerMs;
  // A rebuild wins by its generation, so it need not inherit the date of a cluster whose time was ahead.
  const isRebuild = (change.rebuild?.generation ?? 0) > adminGeneration(current);
  const earliestNs = isRebuild ? BigInt(fields.genesisMs) * nsPerMs : fields.issuedAtNs + 1n;
  const issuedAtNs = nowNs > earliestNs ? nowNs : earliestNs;
  // The new snapshot gets the same lifetime as the current one.
  const { expiresAtNs } = fields;
  const expiry = expiresAtNs === undefined ? {} : { expiresAtNs: issuedAtNs + expiresAtNs - fields.issuedAtNs };
  return { ...fields, ...expiry, issuedAtNs, seq: current.seq + 1, prevHash, ...change };
};

/**
 * New keys end the old ones. Whichever command or edit gives a member's name other keys, the previous keys are
 * revoked, because the disk that holds them is no longer accounted for.
 */
export const withReplacedKeysRevoked = (
  current: Pick<SnapshotFields, 'members'>,
  { members, revoked = [] }: Pick<SnapshotFields, 'members' | 'revoked'>,
): Pick<SnapshotFields, 'revoked'> => {
  const names = new Set(members.map(({ name }) => name));
  const keptKeys = new Set(members.flatMap(loginKeysOf));
  const replacedKeys = current.members
    .flatMap((member) => (names.has(member.name) ? loginKeysOf(member) : []))
    .filter((key) => !keptKeys.has(key));
  return replacedKeys.length === 0 ? {} : { revoked: [...new Set([...revoked, ...replacedKeys])] };
};

type MemberChanges = Pick<SnapshotFields, 'members' | 'revoked' | 'rankMax'>;

/** Returns the highest rank that any validator has ever had. */
export const highestAssignedRank = ({ members, rankMax = 0 }: Pick<SnapshotFields, 'members' | 'rankMax'>): number =>
  Math.max(rankMax, ...members.map(({ rank = 0 }) => rank));

/**
 * Returns the rank for a new validator.
 * @throws MembershipError if all ranks have been used
 */
export const nextRank = (current: SnapshotFields): number => {
  const rank = highestAssignedRank(current) + 1;
  if (rank <= highestRank) return rank;
  throw new MembershipError(
    'MEMBERSHIP_RANKS_USED',
    'rank',
    `all ${highestRank} ranks have been used; create a new cluster`,
  );
};

/** @throws MembershipError when there is no such member */
export const getMemberByName = ({ members }: SnapshotFields, name: string): Member => {
  const member = members.find((candidate) => candidate.name === name);
  if (member !== undefined) return member;
  const memberNames = members.map((candidate) => candidate.name).join(', ');
  const problem = `${name} is no longer a member, or never was; expected a member name: ${memberNames}`;
  throw new MembershipError('MEMBERSHIP_UNKNOWN_MEMBER', 'members', problem);
};

/** @throws MembershipError if no member is a validator */
const assertHasValidator = (members: readonly Member[], removedName?: string): void => {
  if (members.some(({ role }) => role === 'validator')) return;
  const problem =
    removedName === undefined ? 'the membership has no validator' : `${removedName} is the last validator`;
  const advice =
    'the cluster needs a validator to keep time, admit devices and deliver shares; add another validator first';
  throw new MembershipError('MEMBERSHIP_NO_VALIDATOR', 'members', `${problem}: ${advice}`);
};

export const withMember = ({ members }: SnapshotFields, member: Member): MemberChanges => ({
  members: [...members, member],
});

/**
 * Takes a member off the list, and revokes nothing.
 * @throws MembershipError for an unknown name or the last validator
 */
export const withoutMember = (current: SnapshotFields, name: string): MemberChanges => {
  const removedMember = getMemberByName(current, name);
  const members = current.members.filter((candidate) => candidate !== removedMember);
  if (removedMember.role === 'validator') assertHasValidator(members, name);
  return { members, rankMax: highestAssignedRank(current) };
};

/**
 * Removes a member and permanently revokes its keys.
 * @throws MembershipError for an unknown name or the last validator
 */
export const withRevokedMember = (current: SnapshotFields, name: string): MemberChanges => {
  const keys = loginKeysOf(getMemberByName(current, name));
  return { ...withoutMember(current, name), revoked: [...(current.revoked ?? []), ...keys] };
};

/**
 * Removes a member permanently. A validator's keys are revoked by the plan of the change (`secretsPlan.ts`), once its data is safe.
 * @throws MembershipError for an unknown name or the last validator
 */
export const withRemovedMember = (current: SnapshotFields, name: string): MemberChanges =>
  (getMemberByName(current, name).role === 'validator' ? withoutMember : withRevokedMember)(current, name);

/**
 * Replaces a member's keys or addresses. Replaced keys are permanently revoked.
 * @throws MembershipError for an unknown name
 */
export const withUpdatedMember = (current: SnapshotFields, member: Member): MemberChanges => {
  const previous = getMemberByName(current, member.name);
  const members = current.members.map((candidate) => (candidate === previous ? member : candidate));
  return {
    members,
    rankMax: highestAssignedRank(current),
    ...withReplacedKeysRevoked(current, { ...current, members }),
  };
};

/** Revokes the token key, which a new one must replace. The revoked key gets no grace period. */
export const withRevokedGroupKey = ({ groupKey, revoked = [] }: SnapshotFields): Pick<SnapshotFields, 'revoked'> => ({
  revoked: [...revoked, encodeNkeyPublic(groupKey)],
});

export interface MembershipDiff {
  readonly added: readonly Member[];
  readonly removed: readonly Member[];
  /** Members that are in both snapshots, with the names of the fields that differ. */
  readonly changed: readonly { readonly name: string; readonly fields: readonly string[] }[];
  /** Newly revoked keys. */
  readonly revoked: readonly string[];
  readonly hasNewGroupKey: boolean;
  /** Whether the operator and viewer credentials have changed. */
  readonly hasNewLogins: boolean;
  readonly hasNewHostKey: boolean;
}

const comparableFields = (member: Member): Readonly<Record<string, string>> => ({
  role: member.role,
  rank: String(member.rank ?? ''),
  mac: toHex(member.mac),
  peer_id: member.peerId,
  nats_key: member.natsKey,
  kex_key: toHex(member.kexKey),
  addresses: member.addresses.join(' '),
});

const changedFields = (before: Member, after: Member): readonly string[] => {
  const previous = comparableFields(before);
  const updated = comparableFields(after);
  return Object.keys(updated).filter((field) => updated[field] !== previous[field]);
};

/** Computes the changes that an administrator should review before signing. */
export const diffMemberships = (before: SnapshotFields, after: SnapshotFields): MembershipDiff => {
  const previousMembers = new Map(before.members.map((member) => [member.name, member]));
  const names = new Set(after.members.map(({ name }) => name));
  const revokedBefore = new Set(before.revoked);
  const commonMembers = after.members.flatMap((member) => {
    const previous = previousMembers.get(member.name);
    return previous === undefined ? [] : [{ name: member.name, fields: changedFields(previous, member) }];
  });
  return {
    added: after.members.filter(({ name }) => !previousMembers.has(name)),
    removed: before.members.filter(({ name }) => !names.has(name)),
    changed: commonMembers.filter(({ fields }) => fields.length > 0),
    revoked: (after.revoked ?? []).filter((key) => !revokedBefore.has(key)),
    hasNewGroupKey: toHex(before.groupKey) !== toHex(after.groupKey),
    hasNewLogins: after.logins !== undefined && after.logins.operator !== before.logins?.operator,
    hasNewHostKey: after.logins?.host !== undefined && after.logins.host !== before.logins?.host,
  };
};

// ── Ordering snapshots ──

/** The fields that determine the order of two snapshots. */
type ComparableSnapshot = Pick<Snapshot, 'issuedAtNs' | 'hash' | 'members' | 'revoked' | 'weight'> & {
  readonly adminProof: Pick<Snapshot['adminProof'], 'generation'>;
};

const adminGeneration = ({ adminProof }: Pick<ComparableSnapshot, 'adminProof'>): number => adminProof.generation ?? 0;

const countRevokedKeys = ({ revoked = [] }: Pick<ComparableSnapshot, 'revoked'>): number => revoked.length;

/**
 * Returns a positive number if `a` supersedes `b`. The criteria, in order, are: a later administrator generation, more
 * revoked keys, a later issue time, more trusted signatures, fewer members, and a lower hash. This order keeps a newer
 * snapshot from undoing a key revocation, and a tied snapshot from undoing a member's removal.
 */
export const compareSnapshots = (a: ComparableSnapshot, b: ComparableSnapshot): number =>
  adminGeneration(a) - adminGeneration(b) ||
  countRevokedKeys(a) - countRevokedKeys(b) ||
  Number(a.issuedAtNs > b.issuedAtNs) - Number(a.issuedAtNs < b.issuedAtNs) ||
  a.weight - b.weight ||
  b.members.length - a.members.length ||
  compareBytes(b.hash, a.hash);

/**
 * Checks that a verified snapshot may replace the current one.
 * @returns false if it is the current snapshot
 * @throws MembershipError with the reason why it may not
 */
export const isSuccessor = (next: Snapshot, current: Snapshot): boolean => {
  if (equalBytes(next.hash, current.hash) && next.weight <= current.weight) return false;
  assertSameEpochSchedule(next, current);
  if (compareSnapshots(next, current) > 0) return true;
  if (adminGeneration(next) < adminGeneration(current))
    throw new MembershipError(
      'ADMIN_PROOF_REVOKED',
      'admin_proof.generation',
      'the administrators have changed since it was signed',
    );
  if (countRevokedKeys(next) < countRevokedKeys(current)) throw missingRevocationsError(current);
  const currentText = `the current snapshot is ${current.seq}, issued at ${formatRfc3339Nano(current.issuedAtNs)}`;
  if (next.issuedAtNs === current.issuedAtNs) throw new MembershipError('MEMBERSHIP_FORKED', 'issued_at', currentText);
  throw new MembershipError('MEMBERSHIP_ROLLED_BACK', 'issued_at', `older than expected: ${currentText}`);
};

/**
 * Checks that both snapshots count epochs in the same way. A different genesis time or epoch length means that they
 * belong to different clusters.
 */
const assertSameEpochSchedule = (next: Snapshot, current: Snapshot): void => {
  for (const { field, updated, previous } of [
    { field: 'genesis_ms', updated: next.genesisMs, previous: current.genesisMs },
    { field: 'delta_t_ms', updated: next.deltaTMs, previous: current.deltaTMs },
  ])
    if (updated !== previous)
      throw new MembershipError(
        'MEMBERSHIP_WRONG_CLUSTER',
        field,
        `expected ${previous}, got ${updated}; this value can never change`,
      );
};

/**
 * Rejects a snapshot whose issuer had not seen the current snapshot, because accepting it would undo the current
 * snapshot's changes. Nodes apply this check only to pushes from administrators. Between nodes, `compareSnapshots`
 * alone decides, so that both sides of a network partition converge.
 * @throws MembershipError
 */
export const assertExtendsSnapshot = (next: Snapshot, current: Snapshot): void => {
  if (equalBytes(next.hash, current.hash)) return;
  assertHasValidator(next.members);
  if (adminGeneration(next) > adminGeneration(current)) return;
  if (next.prevHash !== undefined && next.seq <= current.seq)
    throw new MembershipError(
      'MEMBERSHIP_FORKED',
      'prev_hash',
      `the change is not based on the current snapshot ${current.seq}; base the change on that snapshot instead`,
    );
  const revoked = new Set(next.revoked);
  if (current.revoked?.some((key) => !revoked.has(key)) === true) throw missingRevocationsError(current);
};

/** Checks whether `next` is known not to be based on `current`, so that it undoes the change that `current` made. */
export const conflictsWith = (next: Snapshot, current: Snapshot): boolean => {
  if (next.prevHash === undefined || equalBytes(next.hash, current.hash)) return false;
  return next.seq <= current.seq || (next.seq === current.seq + 1 && !equalBytes(next.prevHash, current.hash));
};

const missingRevocationsError = ({ seq }: Snapshot): MembershipError =>
  new MembershipError('MEMBERSHIP_KEY_REVOKED', 'revoked', `keys revoked in snapshot ${seq} must stay revoked`);

// ── Snapshot summaries exchanged between nodes ──

export interface SnapshotSummary {
  readonly seq: number;
  /** The issue time in RFC 3339 format. */
  readonly issuedAt: string;
  readonly generation: number;
  /** Number of revoked keys. */
  readonly revoked: number;
  /** The payload hash in hex. */
  readonly hash: string;
}

export const snapshotSummaryOf = ({ adminProof, hash, issuedAtNs, revoked = [], seq }: Snapshot): SnapshotSummary => ({
  seq,
  issuedAt: formatRfc3339Nano(issuedAtNs),
  generation: adminProof.generation ?? 0,
  revoked: revoked.length,
  hash: toHex(hash),
});

/**
 * Checks whether the summarised snapshot might supersede `current`. Only the signed snapshot is authoritative.
 * @throws TimeTextError
 */
export const mayBeNewer = (
  { generation, hash, issuedAt, revoked }: SnapshotSummary,
  current: Snapshot | undefined,
): boolean => {
  if (current === undefined) return true;
  const currentSummary = snapshotSummaryOf(current);
  if (hash === currentSummary.hash) return false;
  if (generation !== currentSummary.generation) return generation > currentSummary.generation;
  if (revoked !== currentSummary.revoked) return revoked > currentSummary.revoked;
  return parseRfc3339Nano(issuedAt, 'issuedAt') >= current.issuedAtNs;
};
