/** Tracks the current membership, and builds and signs changes to it. */

import { askVerb } from '../../../bus/askVerb.ts';
import {
  fetchMembership,
  fetchNewestMembership,
  type VerifiedMembership,
} from '../../../cluster/membership/heldMembership.ts';
import { type MembershipStep, nextMembershipStep } from '../../../cluster/membership/nextStep.ts';
import { fetchChecks } from '../../../cluster/membership/placement.ts';
import { fetchFleetReport } from '../../../cluster/status/fleetReport.ts';
import { fromHex, toHex } from '../../../protocol/bytes.ts';
import type { Signer } from '../../../protocol/cryptoTypes.ts';
import { ignoreIsochronError } from '../../../protocol/errors.ts';
import type { Envelope } from '../../../protocol/membership/envelope.ts';
import { decodeJoinRequest } from '../../../protocol/membership/joinRequest.ts';
import { decodeAdminBundle, signSnapshot } from '../../../protocol/membership/sign.ts';
import {
  isSuccessor,
  nextSnapshot,
  withMember,
  withRemovedMember,
  withRevokedMember,
} from '../../../protocol/membership/successor.ts';
import type { SnapshotFields } from '../../../protocol/membership/types.ts';
import { type Snapshot, validatorNamesOf } from '../../../protocol/membership/types.ts';
import { verifyAdminProof, verifySuccessor } from '../../../protocol/membership/verify.ts';
import { nkeySigner } from '../../../protocol/nkeys.ts';
import type { VerbReply } from '../../../protocol/verbs.ts';
import type { BrowserBus } from '../bus.ts';
import { Command } from '../commands/command.svelte.ts';
import { poll } from '../poll.ts';

/** The cluster identity that every membership must match. */
export interface ClusterIdentity {
  readonly cluster: string;
  readonly systemKey: string;
}

type MembershipStatusReply = VerbReply<'membership.status'>;

const reportTimeoutMs = 5_000;
const pollIntervalMs = 2_000;
/** Outdated and absent members are queried separately, so larger clusters are polled less often. */
const pollIntervalMsPerMember = 20;

export class MembershipWatcher {
  membership = $state.raw<VerifiedMembership>();
  /** The status of each reachable member, by name. It is undefined until the first poll completes. */
  statuses = $state.raw<ReadonlyMap<string, MembershipStatusReply>>();
  /** What is still due after the last change. */
  step = $state.raw<MembershipStep>({ type: 'done' });
  errorMessage = $state('');
  readonly #bus: BrowserBus;
  readonly #expectedIdentity: ClusterIdentity;

  constructor(bus: BrowserBus, clusterIdentity: ClusterIdentity) {
    this.#bus = bus;
    this.#expectedIdentity = clusterIdentity;
  }

  /** Starts polling. Returns a function that stops it. */
  follow(): () => void {
    return poll(
      () => pollIntervalMs + pollIntervalMsPerMember * (this.membership?.snapshot.members.length ?? 0),
      () => this.#refresh(),
      (message) => (this.errorMessage = message),
    );
  }

  /** @throws IsochronError if no node has a valid membership */
  async read(): Promise<VerifiedMembership> {
    const { cluster: clusterId, systemKey } = this.#expectedIdentity;
    const link = { bus: this.#bus, clock: Date };
    const current = this.membership ?? (await fetchMembership(link, 'any', { clusterId, systemKey }));
    const newest = await fetchNewestMembership(link, current, { clusterId, systemKey });
    // A membership that this tab published during the request is newer still.
    if (this.membership === undefined || this.membership === current) this.membership = newest;
    return newest;
  }

  /** A device reports a validator's count, so one that is online is queried only until it has this membership. */
  async #fetchStatuses(snapshot: Snapshot): Promise<ReadonlyMap<string, MembershipStatusReply>> {
    const query = async (name: string) => {
      const status = await askVerb(this.#bus, name, 'membership.status', { brief: true }).catch(ignoreIsochronError);
      return status === undefined ? [] : [[name, status] as const];
    };
    const validators = validatorNamesOf(snapshot);
    const [report, ...replies] = await Promise.all([
      fetchFleetReport(this.#bus, validators, reportTimeoutMs),
      ...validators.map(query),
    ]);
    const isCurrent = (status?: MembershipStatusReply): boolean =>
      status?.snapshot?.hash === toHex(snapshot.hash) && status.state !== 'unconfigured';
    const relayedStatus = replies.flat().find(([, status]) => isCurrent(status))?.[1];
    const deviceReplies = snapshot.members
      .filter(({ role }) => role === 'device')
      .map(({ name }) =>
        relayedStatus && report?.isOnline(name) && isCurrent(this.statuses?.get(name))
          ? [[name, relayedStatus] as const]
          : query(name),
      );
    return new Map([...replies, ...(await Promise.all(deviceReplies))].flat());
  }

  async #refresh(): Promise<void> {
    const { snapshot } = this.membership ?? (await this.read());
    const statuses = await this.#fetchStatuses(snapshot);
    this.statuses = statuses;
    const hash = toHex(snapshot.hash);
    if (statuses.size === 0 || [...statuses.values()].some((status) => status.snapshot?.hash !== hash))
      await this.read();
    // The table already shows the validators that do not respond.
    this.step = nextMembershipStep([], await fetchChecks(this.#bus, snapshot));
  }
}

// ── The administrator ────────────────────────────────────────────────────────

/** A decoded admin bundle. Its key never leaves the memory of this browser tab. */
export interface AdminSession {
  readonly signer: Signer;
  readonly proof: Envelope;
  /** The expiry time of the administrator's authorisation, in Unix ms. */
  readonly expiresAtMs: number;
}

/** @throws AdminBundleError or MembershipError if the bundle is invalid, and Error if it is for another cluster */
export const readAdminSession = (
  text: string,
  { cluster, systemKey }: ClusterIdentity,
  nowMs: number,
): AdminSession => {
  const bundle = decodeAdminBundle(text);
  if (bundle.clusterId !== cluster || bundle.systemKey !== systemKey)
    throw new Error(
      `This bundle is for another cluster: ${bundle.clusterId}, with the system key ${bundle.systemKey}.`,
    );
  const { validToNs } = verifyAdminProof(bundle.adminProof, { systemKey, nowMs });
  return {
    signer: nkeySigner(bundle.adminSeed),
    proof: bundle.adminProof,
    expiresAtMs: Number(validToNs / 1_000_000n),
  };
};

// ── Changes ──────────────────────────────────────────────────────────────────

/** A staged change. It is plain data without secrets, so that the tab can store it. */
export type Edit = { readonly name: string } & (
  | { readonly kind: 'remove' | 'revoke' }
  | { readonly kind: 'add'; readonly joinRequest: string }
  | { readonly kind: 'change'; readonly macHex: string; readonly addresses: readonly string[] }
);

const storageKey = 'isochron.stagedEdits';

/** The staged edits and their publication outlive the Members view. The edits also survive a reload of this tab. */
class Draft {
  readonly publication = new Command();
  /** The edits by system key, because another cluster can later be served at the same address. */
  edits = $state.raw<Readonly<Record<string, readonly Edit[]>>>(JSON.parse(sessionStorage.getItem(storageKey) ?? '{}'));

  stage({ systemKey }: ClusterIdentity, change: (edits: readonly Edit[]) => readonly Edit[]): void {
    this.edits = { [systemKey]: change(this.edits[systemKey] ?? []) };
    sessionStorage.setItem(storageKey, JSON.stringify(this.edits));
  }
}
export const draft = new Draft();

/** Builds the edit for a join request printed by `isochron join`. @throws JoinRequestError, Error */
export const addEdit = (line: string, { cluster, systemKey }: ClusterIdentity): Edit => {
  const request = decodeJoinRequest(line);
  const { member } = request;
  if (request.clusterId !== cluster || request.systemKey !== systemKey)
    throw new Error(`${member.name} asked to join a different cluster: ${request.clusterId}.`);
  if (member.role === 'validator')
    throw new Error(
      'Validators cannot be added here, because they need a share of the token key. Use isochron membership add.',
    );
  return { name: member.name, kind: 'add', joinRequest: line };
};

const applyEdit = (fields: SnapshotFields, edit: Edit): Partial<SnapshotFields> => {
  if (edit.kind === 'add') return withMember(fields, decodeJoinRequest(edit.joinRequest).member);
  if (edit.kind !== 'change')
    return (edit.kind === 'remove' ? withRemovedMember : withRevokedMember)(fields, edit.name);
  const changed = { mac: fromHex(edit.macHex), addresses: edit.addresses };
  return { members: fields.members.map((member) => (member.name === edit.name ? { ...member, ...changed } : member)) };
};

/** @throws MembershipError if an edited member no longer exists */
export const applyEdits = (fields: SnapshotFields, edits: readonly Edit[]): SnapshotFields => {
  let editedFields = fields;
  for (const edit of edits) editedFields = { ...editedFields, ...applyEdit(editedFields, edit) };
  return editedFields;
};

/** The inputs to the next membership version, apart from the edits. */
interface SigningOptions extends Pick<SnapshotFields, 'settings'> {
  /** The signing time, in Unix ms. */
  readonly nowMs: number;
  /** A new token key for the remaining validators. */
  readonly tokenKey?: Pick<SnapshotFields, 'groupKey' | 'revoked' | 'signsAlone' | 'tokenShares'> | undefined;
}

/** Signs the next membership version, and verifies it as the nodes will. @throws MembershipError */
export const signEdits = (
  { snapshot }: VerifiedMembership,
  edits: readonly Edit[],
  { proof, signer }: AdminSession,
  { cluster, systemKey }: ClusterIdentity,
  { nowMs, settings = snapshot.settings, tokenKey }: SigningOptions,
): VerifiedMembership => {
  const { members, rankMax, revoked } = applyEdits(snapshot, edits);
  const change = {
    members,
    ...(rankMax === undefined ? {} : { rankMax }),
    ...(revoked === undefined ? {} : { revoked }),
    ...tokenKey,
    settings,
  };
  const envelope = signSnapshot(nextSnapshot(snapshot, nowMs, change), proof, signer);
  const time = { atMs: nowMs, isSynchronized: true };
  const next = verifySuccessor(envelope, { clusterId: cluster, systemKey, time }, snapshot);
  // This is called only for its checks: it throws if the new version may not replace the current one.
  isSuccessor(next, snapshot);
  return { envelope, snapshot: next };
};
