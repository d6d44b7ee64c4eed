/**
 * How one snapshot follows another: the changes that an administrator makes, and which of two snapshots is in force.
 * That order is total, so nodes that have seen the same snapshots agree, in whatever order they saw them.
 */

import { compareBytes, toHex } from '../bytes.ts';
import { equalBytes } from '../crypto.ts';
import { formatRfc3339Nano, parseRfc3339Nano } from './envelope.ts';
import { type Member, MembershipError, type Snapshot, type SnapshotFields } from './types.ts';

// ── Changes ──────────────────────────────────────────────────────────────────

const nsPerMs = 1_000_000n;
const rankLast = 255;

/** The fields of the snapshot after `present`, ready to sign; `change` names those that differ. */
export const nextSnapshot = (present: Snapshot, nowMs: number, change: Partial<SnapshotFields>): SnapshotFields => {
  const { adminProof: _proof, hash: prevHash, issuerPeerId: _issuer, weight: _weight, ...fields } = present;
  const nowNs = BigInt(Math.floor(nowMs)) * nsPerMs;
  const issuedAtNs = nowNs > fields.issuedAtNs ? nowNs : fields.issuedAtNs + 1n;
  // It lasts as long as the present one did from its issue on.
  const { expiresAtNs } = fields;
  const expiry = expiresAtNs === undefined ? {} : { expiresAtNs: issuedAtNs + expiresAtNs - fields.issuedAtNs };
  return { ...fields, ...expiry, issuedAtNs, seq: present.seq + 1, prevHash, ...change };
};

type Changed = Pick<SnapshotFields, 'members' | 'revoked' | 'rankMax'>;

/** The highest rank that any validator has had. */
export const rankMaxOf = ({ members, rankMax = 0 }: Pick<SnapshotFields, 'members' | 'rankMax'>): number =>
  Math.max(rankMax, ...members.map(({ rank = 0 }) => rank));

/** The rank for a new validator. @throws MembershipError when all have been used */
export const nextRank = (present: SnapshotFields): number => {
  const rank = rankMaxOf(present) + 1;
  if (rank <= rankLast) return rank;
  throw new MembershipError(
    'MEMBERSHIP_RANKS_USED',
    'rank',
    `all ${rankLast} ranks have been used; make a new cluster`,
  );
};

/** @throws MembershipError when there is no such member */
export const memberNamed = ({ members }: SnapshotFields, name: string): Member => {
  const member = members.find((one) => one.name === name);
  if (member !== undefined) return member;
  const known = members.map((one) => one.name).join(', ');
  throw new MembershipError('MEMBERSHIP_UNKNOWN_MEMBER', 'members', `expected the name of a member: ${known}`);
};

/** @throws MembershipError for members without a validator */
const assertValidator = (members: readonly Member[], leaving?: string): void => {
  if (members.some(({ role }) => role === 'validator')) return;
  const who = leaving === undefined ? 'these members have no validator' : `${leaving} is the last validator`;
  const why = 'without one nobody tells the time, admits devices or gives out shares; add another validator first';
  throw new MembershipError('MEMBERSHIP_NO_VALIDATOR', 'members', `${who}: ${why}`);
};

export const withMember = ({ members }: SnapshotFields, member: Member): Changed => ({ members: [...members, member] });

/** Removes a member, which may come back with its keys. @throws MembershipError for an unknown name or the last validator */
export const withoutMember = (present: SnapshotFields, name: string): Changed => {
  const gone = memberNamed(present, name);
  const members = present.members.filter((one) => one !== gone);
  if (gone.role === 'validator') assertValidator(members, name);
  return { members, rankMax: rankMaxOf(present) };
};

/** Removes a member and its keys for ever. @throws MembershipError for an unknown name or the last validator */
export const withRevoked = (present: SnapshotFields, name: string): Changed => {
  const { natsKey, peerId } = memberNamed(present, name);
  return { ...withoutMember(present, name), revoked: [...(present.revoked ?? []), peerId, natsKey] };
};

/**
 * Gives a member other keys or addresses.
 * @param isRevoked whether its present keys are never believed again
 * @throws MembershipError for an unknown name
 */
export const withChanged = (present: SnapshotFields, member: Member, isRevoked = false): Changed => {
  const { natsKey, peerId } = memberNamed(present, member.name);
  return {
    members: present.members.map((one) => (one.name === member.name ? member : one)),
    rankMax: rankMaxOf(present),
    ...(isRevoked ? { revoked: [...(present.revoked ?? []), peerId, natsKey] } : {}),
  };
};

export interface Difference {
  readonly added: readonly Member[];
  readonly removed: readonly Member[];
  /** Members of both with other fields, by name. */
  readonly changed: readonly { readonly name: string; readonly fields: readonly string[] }[];
  /** Keys that are revoked from now on. */
  readonly revoked: readonly string[];
  readonly hasNewGroupKey: boolean;
  /** People log in with other keys. */
  readonly hasNewLogins: boolean;
}

const textsOf = (member: Member): Readonly<Record<string, string>> => ({
  role: member.role,
  rank: String(member.rank ?? ''),
  mac: toHex(member.mac),
  peer_id: member.peerId,
  nats_key: member.natsKey,
  kex_key: toHex(member.kexKey),
  addresses: member.addresses.join(' '),
});

const changedFields = (before: Member, after: Member): readonly string[] => {
  const [was, is] = [textsOf(before), textsOf(after)];
  return Object.keys(is).filter((field) => is[field] !== was[field]);
};

/** What an administrator should look at before signing. */
export const differenceBetween = (before: SnapshotFields, after: SnapshotFields): Difference => {
  const known = new Map(before.members.map((member) => [member.name, member]));
  const names = new Set(after.members.map(({ name }) => name));
  const revokedBefore = new Set(before.revoked);
  const both = after.members.flatMap((member) => {
    const was = known.get(member.name);
    return was === undefined ? [] : [{ name: member.name, fields: changedFields(was, member) }];
  });
  return {
    added: after.members.filter(({ name }) => !known.has(name)),
    removed: before.members.filter(({ name }) => !names.has(name)),
    changed: both.filter(({ fields }) => fields.length > 0),
    revoked: (after.revoked ?? []).filter((key) => !revokedBefore.has(key)),
    hasNewGroupKey: toHex(before.groupKey) !== toHex(after.groupKey),
    hasNewLogins: after.logins !== undefined && after.logins.operator !== before.logins?.operator,
  };
};

// ── Which one is in force ────────────────────────────────────────────────────

/** What decides between two snapshots. */
type Contender = Pick<Snapshot, 'issuedAtNs' | 'hash' | 'members' | 'revoked' | 'weight'> & {
  readonly adminProof: Pick<Snapshot['adminProof'], 'generation'>;
};

const generationOf = ({ adminProof }: Pick<Contender, 'adminProof'>): number => adminProof.generation ?? 0;

const revokedIn = ({ revoked = [] }: Pick<Contender, 'revoked'>): number => revoked.length;

/**
 * Positive if `a` replaces `b`: the later generation of administrators, then the later time of issue. But an
 * administrator who did not know of a revocation must not undo it, so more revoked keys count before the time. For
 * snapshots of the same time: more trusted signatures, then fewer members, because a removal must not get lost, then the
 * lower hash.
 */
export const compareSnapshots = (a: Contender, b: Contender): number =>
  generationOf(a) - generationOf(b) ||
  revokedIn(a) - revokedIn(b) ||
  Number(a.issuedAtNs > b.issuedAtNs) - Number(a.issuedAtNs < b.issuedAtNs) ||
  a.weight - b.weight ||
  b.members.length - a.members.length ||
  compareBytes(b.hash, a.hash);

/**
 * Checks that a verified snapshot may follow the one in force.
 * @returns false if it is the one in force
 * @throws MembershipError naming why it may not
 */
export const isSuccessor = (next: Snapshot, present: Snapshot): boolean => {
  if (equalBytes(next.hash, present.hash) && next.weight <= present.weight) return false;
  assertSameEpochs(next, present);
  if (compareSnapshots(next, present) > 0) return true;
  if (generationOf(next) < generationOf(present))
    throw new MembershipError('ADMIN_PROOF_REVOKED', 'admin_proof.generation', 'the administrators have changed since');
  if (revokedIn(next) < revokedIn(present)) throw forgotten(present);
  const inForce = `snapshot ${present.seq} of ${formatRfc3339Nano(present.issuedAtNs)} is in force`;
  if (next.issuedAtNs === present.issuedAtNs) throw new MembershipError('MEMBERSHIP_FORKED', 'issued_at', inForce);
  throw new MembershipError('MEMBERSHIP_ROLLED_BACK', 'issued_at', `older than expected: ${inForce}`);
};

/** Epochs are counted from the first snapshot on, so another beginning or length belongs to another cluster. */
const assertSameEpochs = (next: Snapshot, present: Snapshot): void => {
  for (const [field, is, was] of [
    ['genesis_ms', next.genesisMs, present.genesisMs],
    ['delta_t_ms', next.deltaTMs, present.deltaTMs],
  ] as const)
    if (is !== was) throw new MembershipError('MEMBERSHIP_WRONG_CLUSTER', field, `expected ${was}, as ever, got ${is}`);
};

/**
 * Refuses what an administrator issued without knowing the snapshot in force, because it would undo that one. Nodes ask
 * this only of administrators: among each other, `compareSnapshots` decides alone, or the sides of a partition would
 * stay apart.
 * @throws MembershipError
 */
export const assertBuiltOn = (next: Snapshot, present: Snapshot): void => {
  if (equalBytes(next.hash, present.hash)) return;
  assertValidator(next.members);
  if (generationOf(next) > generationOf(present)) return;
  if (next.prevHash !== undefined && next.seq <= present.seq)
    throw new MembershipError(
      'MEMBERSHIP_FORKED',
      'prev_hash',
      `issued without knowing snapshot ${present.seq}, which is in force; change that one instead`,
    );
  const revoked = new Set(next.revoked);
  if (present.revoked?.some((key) => !revoked.has(key)) === true) throw forgotten(present);
};

const forgotten = ({ seq }: Snapshot): MembershipError =>
  new MembershipError('MEMBERSHIP_KEY_REVOKED', 'revoked', `expected all keys that snapshot ${seq} revokes`);

// ── What nodes tell each other of a snapshot ─────────────────────────────────

export interface MembershipStanding {
  readonly seq: number;
  /** RFC 3339. */
  readonly issuedAt: string;
  readonly generation: number;
  /** How many keys it revokes. */
  readonly revoked: number;
  /** Hex. */
  readonly hash: string;
}

export const standingOf = ({ adminProof, hash, issuedAtNs, revoked = [], seq }: Snapshot): MembershipStanding => ({
  seq,
  issuedAt: formatRfc3339Nano(issuedAtNs),
  generation: adminProof.generation ?? 0,
  revoked: revoked.length,
  hash: toHex(hash),
});

/** Whether a snapshot with that standing may replace `present`; the signed one decides. @throws TimeTextError */
export const mayBeNewer = (
  { generation, hash, issuedAt, revoked }: MembershipStanding,
  present: Snapshot | undefined,
): boolean => {
  if (present === undefined) return true;
  const own = standingOf(present);
  if (hash === own.hash) return false;
  if (generation !== own.generation) return generation > own.generation;
  if (revoked !== own.revoked) return revoked > own.revoked;
  return parseRfc3339Nano(issuedAt, 'issuedAt') >= present.issuedAtNs;
};
