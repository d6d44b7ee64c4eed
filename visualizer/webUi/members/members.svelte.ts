/** Tracks the current membership, and builds and signs changes to it. */

import { askVerb } from '../../../bus/askVerb.ts';
import {
  fetchMembership,
  fetchNewestMembership,
  fetchTokenThreshold,
  type VerifiedMembership,
} from '../../../cluster/membership/heldMembership.ts';
import { type MembershipStep, nextMembershipStep } from '../../../cluster/membership/nextStep.ts';
import { fetchReports } from '../../../cluster/membership/placement.ts';
import { fetchFleetReport } from '../../../cluster/status/fleetReport.ts';
import { fromHex, toHex } from '../../../protocol/bytes.ts';
import type { Signer } from '../../../protocol/cryptoTypes.ts';
import { ignoreIsochronError } from '../../../protocol/errors.ts';
import type { Envelope } from '../../../protocol/membership/envelope.ts';
import type { Edit } from '../../../protocol/membership/intent.ts';
import { decodeJoinRequest } from '../../../protocol/membership/joinRequest.ts';
import type { Observation, Site } from '../../../protocol/membership/observation.ts';
import { currentThreshold } from '../../../protocol/membership/secretsPlan.ts';
import { decodeAdminBundle } from '../../../protocol/membership/sign.ts';
import { type Snapshot, validatorNamesOf } from '../../../protocol/membership/types.ts';
import { verifyAdminProof } from '../../../protocol/membership/verify.ts';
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
  /** What the nodes have last reported. */
  observed = $state.raw<Omit<Observation, keyof Site>>({});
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
    await this.observe(snapshot);
  }

  async observe(snapshot: Snapshot): Promise<void> {
    const reports = await fetchReports(this.#bus, snapshot);
    const threshold =
      currentThreshold(snapshot, this.observed.threshold) ?? (await fetchTokenThreshold(this.#bus, snapshot));
    this.observed = { ...reports, threshold };
    // The table already shows the validators that do not respond.
    this.step = nextMembershipStep([], reports);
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
export type StagedEdit = { readonly name: string } & (
  | { readonly kind: 'remove' | 'revoke' }
  | { readonly kind: 'add'; readonly joinRequest: string }
  | { readonly kind: 'change'; readonly macHex?: string; readonly addresses?: readonly string[] }
);

const storageKey = 'isochron.stagedEdits';

/** The staged edits and their publication outlive the Members view. The edits also survive a reload of this tab. */
class Draft {
  readonly publication = new Command();
  /** The versions whose publication had an unknown outcome, by hash. Each function completes one, and describes it. */
  readonly unconfirmed = new Map<string, () => string>();
  /** The edits by system key, because another cluster can later be served at the same address. */
  edits = $state.raw<Readonly<Record<string, readonly StagedEdit[]>>>(
    JSON.parse(sessionStorage.getItem(storageKey) ?? '{}'),
  );

  stage({ systemKey }: ClusterIdentity, change: (edits: readonly StagedEdit[]) => readonly StagedEdit[]): void {
    this.publication.outcome = undefined;
    this.edits = { [systemKey]: change(this.edits[systemKey] ?? []) };
    sessionStorage.setItem(storageKey, JSON.stringify(this.edits));
  }
}
export const draft = new Draft();

/** Builds the edit for a join request printed by `isochron join`. @throws JoinRequestError, Error */
export const addEdit = (line: string, { cluster, systemKey }: ClusterIdentity): StagedEdit => {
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

export const toEdit = (edit: StagedEdit): Edit => {
  if (edit.kind === 'add') return { kind: 'add', member: decodeJoinRequest(edit.joinRequest).member };
  if (edit.kind !== 'change') return edit;
  const { addresses, macHex, name } = edit;
  return { kind: 'change', name, fields: { ...(macHex && { mac: fromHex(macHex) }), ...(addresses && { addresses }) } };
};
