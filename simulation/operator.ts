/**
 * The operator and administrator of a simulated cluster. It issues and revokes admission tokens (`mat`) and changes the
 * membership, so that faults hit active protocols and the liveness invariants have progress to check.
 *
 * Membership changes add and remove a *spare* member, which is never started.
 */

import { clusterNow } from '../actors/facts.ts';
import { keyring } from '../actors/identity/keyring.ts';
import { nextRecoveryStep } from '../actors/ledger/recoveryStep.ts';
import type { SignedSnapshot } from '../actors/membership/currentSnapshot.ts';
import { askVerb } from '../bus/askVerb.ts';
import type { Bus } from '../bus/bus.ts';
import { toHex } from '../protocol/bytes.ts';
import { ignoreIsochronError } from '../protocol/errors.ts';
import { computeTokenRequestProof } from '../protocol/identity/featureKeys.ts';
import { needsSystemKey, signRecovery } from '../protocol/ledger/recovery.ts';
import { generateLocalMac, generateNodeMaterial, toPublicMember } from '../protocol/material.ts';
import type { Envelope } from '../protocol/membership/envelope.ts';
import type { Edit, Intent } from '../protocol/membership/intent.ts';
import { planChange } from '../protocol/membership/plan.ts';
import { signAdminProof } from '../protocol/membership/sign.ts';
import { plannedSnapshot, signPlan } from '../protocol/membership/signPlan.ts';
import { nextRank } from '../protocol/membership/successor.ts';
import { type Member, type Snapshot, validatorNamesOf } from '../protocol/membership/types.ts';
import { verifySnapshot } from '../protocol/membership/verify.ts';
import { nkeySigner } from '../protocol/nkeys.ts';
import { readShareHeader } from '../protocol/tokens/groupKey.ts';
import type { GivenRequest, Verb, VerbReply } from '../protocol/verbs.ts';
import { createSeededRandom } from '../runtime/world/random.ts';
import type { SimulatedCluster } from './cluster.ts';
import { operatorName } from './network.ts';

/**
 * The seed for the operator's keys. It must differ from the seed of any run, or the cluster would generate the same
 * keys.
 */
const operatorSeed = 0xfedc_ba98;
const tokenIdBytes = 16;
const pseudonymBytes = 12;
/**
 * Minimum number of validators for the spare member, which never starts, to be added as a validator. In a smaller
 * cluster, the ledger could not reach a quorum without it.
 */
const minValidatorsForSpare = 3;
const spareName = 'spare';

const spareRemoval: Edit = { kind: 'remove', name: spareName };

const hasSpare = ({ members }: Snapshot): boolean => members.some(({ name }) => name === spareName);

export class SimulatedOperator {
  readonly validators: readonly string[];
  readonly devices: readonly string[];
  /** @internal How far the administrator's clock is ahead of the simulation's, in ms. */
  clockAheadMs = 0;
  readonly #cluster: SimulatedCluster;
  /** The authorisation that the last rebuild has issued. */
  #rebuildProof: Envelope | undefined;
  readonly #random = createSeededRandom(operatorSeed);
  #bus: Bus | undefined;
  #lastSignedMembership: Snapshot | undefined;
  #hasLostKeys = false;
  #roundRobinIndex = 0;

  constructor(cluster: SimulatedCluster) {
    this.#cluster = cluster;
    this.validators = cluster.nodes.filter((node) => cluster.member(node).role === 'validator');
    this.devices = cluster.nodes.filter((node) => cluster.member(node).role === 'device');
  }

  ask<V extends Verb>(node: string, method: V, request: GivenRequest<V>): Promise<VerbReply<V>> {
    return askVerb(this.#connection, node, method, request);
  }

  /** Returns the next validator in round-robin order. */
  nextValidator(): string {
    return this.validators[this.#roundRobinIndex++ % this.validators.length] as string;
  }

  /**
   * Requests a token for a device with proof of its keys. If no running device has keys, the operator grants a token.
   */
  async issueToken(validator: string): Promise<VerbReply<'mat.issue'>> {
    const cluster = this.#cluster;
    for (const device of this.devices.filter((node) => cluster.isRunning(node))) {
      const request = this.requestTokenAs(device, validator);
      if (request !== undefined) return await request;
    }
    const epoch = cluster.isRunning(validator) ? cluster.epochNow(validator) : 0;
    return this.ask(validator, 'mat.grant', { devicePseudonym: toHex(this.#random.bytes(pseudonymBytes)), epoch });
  }

  /** @internal Requests a token with a running device's current keys. Returns undefined if it has none. */
  requestTokenAs(device: string, validator: string): Promise<VerbReply<'mat.issue'>> | undefined {
    const cluster = this.#cluster;
    const epoch = cluster.epochNow(device);
    const keys = keyring.of(cluster.world(device)).findReceivedKeys(epoch, toHex(cluster.member(device).mac));
    if (keys === undefined) return undefined;
    const proof = toHex(computeTokenRequestProof(keys.featureKey, epoch, keys.pseudonym));
    const claim = { devicePseudonym: toHex(keys.pseudonym), epoch, proof };
    return cluster.ask(validator, 'mat.issue', claim, device) as Promise<VerbReply<'mat.issue'>>;
  }

  /** Revokes a random token ID and returns it. */
  async revoke(): Promise<string> {
    const matId = toHex(this.#random.bytes(tokenIdBytes));
    await this.ask(this.nextValidator(), 'mat.revoke', { matId });
    return matId;
  }

  /**
   * Adds or removes the spare member, pushes the signed membership to one validator, and returns its sequence number.
   */
  async changeMembership(): Promise<number> {
    const { envelope, snapshot } = this.#edit(
      hasSpare(this.#membership) ? spareRemoval : { kind: 'add', member: this.#createSpareMember() },
    );
    await this.ask(this.nextValidator(), 'membership.push', { envelope });
    return snapshot.seq;
  }

  /** Revokes the keys of a stopped node and gives it new ones, as `isochron replace` does. */
  replaceKeys(name: string): void {
    // Remove the spare member, because it never starts and ledger recovery needs a vote from every validator. From now
    // on, it is added as a device instead.
    if (hasSpare(this.#membership)) this.#edit(spareRemoval);
    this.#hasLostKeys = true;
    const previousMaterial = this.#cluster.member(name);
    const rank = previousMaterial.role === 'validator' ? nextRank(this.#membership) : undefined;
    const random = (length: number): Uint8Array => this.#random.bytes(length);
    const node = generateNodeMaterial({ ...previousMaterial, rank }, random);
    this.#cluster.replaceKeys(node, this.#publish({ kind: 'replace', member: toPublicMember(node) }));
  }

  /** @internal Gives every stopped validator a new machine and new keys, as `isochron rebuild` does. */
  rebuild(): void {
    const cluster = this.#cluster;
    const random = (length: number): Uint8Array => this.#random.bytes(length);
    if (hasSpare(this.#membership)) this.#edit(spareRemoval);
    const nodes = this.validators.map((name, index) =>
      generateNodeMaterial({ ...cluster.member(name), rank: nextRank(this.#membership) + index }, random),
    );
    const intent = { type: 'rebuild', validators: nodes.map(toPublicMember), copies: [] } as const;
    const { envelope } = this.#sign(intent, cluster.clock.now() + this.clockAheadMs);
    this.#hasLostKeys = true;
    for (const node of nodes) {
      cluster.replaceKeys(node, envelope);
      cluster.replaceMachine(node.name, this.clockAheadMs);
    }
  }

  /** Removes a member, as `isochron membership remove` does. */
  removeMember(name: string): void {
    this.#hasLostKeys = true;
    this.#publish({ kind: 'remove', name });
  }

  /** Takes one step of `isochron ledger recover`. It does nothing unless a node was replaced or removed. */
  async recoverLedger(): Promise<void> {
    if (!this.#hasLostKeys) return;
    const step = await nextRecoveryStep(this.#connection, this.#membership);
    if (step.type !== 'authorise') return;
    const { admin, system } = this.#cluster.material;
    const cosigners = needsSystemKey(step.plan.set, step.survivors.withVotes) ? [nkeySigner(system.seed)] : [];
    const fields = { ...step.plan, adminProof: this.#adminProof, issuedAtMs: this.#cluster.clock.now() };
    const envelope = signRecovery(fields, [nkeySigner(admin.seed), ...cosigners]);
    await Promise.all(validatorNamesOf(this.#membership).map((name) => this.ask(name, 'ledger.recover', { envelope })));
  }

  get #connection(): Bus {
    this.#bus ??= this.#cluster.connect(operatorName, 'operator');
    return this.#bus;
  }

  get #adminProof(): Envelope {
    return this.#rebuildProof ?? this.#cluster.material.adminProof;
  }

  get #membership(): Snapshot {
    const { membership, system } = this.#cluster.material;
    this.#lastSignedMembership ??= verifySnapshot(membership, { systemKey: system.publicKey });
    return this.#lastSignedMembership;
  }

  /**
   * Dates a change in cluster time, as the CLI does. It takes the earliest time of the synchronised nodes, so that a
   * partition does not make one side reject the change as future-dated.
   */
  #signingTimeMs(): number {
    const cluster = this.#cluster;
    const nodes = cluster.nodes.filter((node) => cluster.isRunning(node) && cluster.isSynchronized(node));
    return nodes.length > 0 ? Math.min(...nodes.map((node) => clusterNow(cluster.world(node)))) : 0;
  }

  /** Plans and signs a change. The simulated nodes report no health checks, so the operator accepts any loss. */
  #sign(intent: Intent, nowMs = this.#signingTimeMs()): SignedSnapshot {
    const { admin, nodes, system } = this.#cluster.material;
    const current = this.#membership;
    const [threshold] = nodes.flatMap(({ groupShare }) => (groupShare ? readShareHeader(groupShare).threshold : []));
    const observation = { configuredServers: [], localNames: [], isLoopback: true, threshold };
    const plan = planChange(current, { ...intent, acceptsLoss: true }, observation);
    const random = (length: number): Uint8Array => this.#random.bytes(length);
    const tokenKey = plan.secrets && this.#cluster.dealTokenKey(plan.fields.members, random, plan.secrets.threshold);
    const fields = plannedSnapshot(current, plan, nowMs, tokenKey);
    if (plan.isRebuild) {
      const generation = fields.rebuild?.generation ?? 0;
      this.#rebuildProof = signAdminProof({ ...current.adminProof, generation }, nkeySigner(system.seed));
    }
    const authority = { nowMs, proof: this.#adminProof, signer: nkeySigner(admin.seed), systemKey: system.publicKey };
    const signed = signPlan(current, plan, fields, authority);
    this.#lastSignedMembership = signed.snapshot;
    return signed;
  }

  #edit(edit: Edit): SignedSnapshot {
    return this.#sign({ type: 'edit', edits: [edit] });
  }

  /** Signs an edit, pushes it to every node and returns its envelope. Unreachable nodes fetch it later. */
  #publish(edit: Edit): unknown {
    const { envelope } = this.#edit(edit);
    for (const node of this.#cluster.nodes)
      void this.ask(node, 'membership.push', { envelope }).catch(ignoreIsochronError);
    return envelope;
  }

  #createSpareMember(): Member {
    const count = this.validators.length;
    const role = count >= minValidatorsForSpare && !this.#hasLostKeys ? 'validator' : 'device';
    const rank = role === 'validator' ? nextRank(this.#membership) : undefined;
    const node = {
      name: spareName,
      role,
      rank,
      mac: generateLocalMac(role, 0, new Set()),
      groupShare: undefined,
    } as const;
    return toPublicMember(generateNodeMaterial(node, (length) => this.#random.bytes(length)));
  }
}
