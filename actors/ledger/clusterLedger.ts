/**
 * Assembles a validator's copy of the cluster's ledger, a blockchain of its leaders, memberships and revocations. It
 * connects consensus (proposing and voting) and sync (fetching missed blocks) to the node's membership, leader, bus and
 * store. A view is a numbered attempt to decide a block, and each election term has a fixed range of views.
 *
 * The origin is the cluster's first membership. Its validators are the first validator set, from which all later sets
 * and blocks are verified.
 */
import { askVerb } from '../../bus/askVerb.ts';
import type { LedgerValidator, ProvenHeader, ValidatorSet } from '../../protocol/ledger/certificate.ts';
import { ledgerValidatorsOf, needsRecovery } from '../../protocol/ledger/recovery.ts';
import { decodeDelta } from '../../protocol/ledger/state.ts';
import { type RoundReply, type RoundRequest, termOfView, viewsPerTerm } from '../../protocol/ledger/verbs.ts';
import { rawDeflate } from '../../runtime/rawDeflate.ts';
import type { StoreValue } from '../../storage/store.ts';
import { delay } from '../../timing/waiting.ts';
import { leaderFact, membersFact } from '../facts.ts';
import type { SignedSnapshot } from '../membership/currentSnapshot.ts';
import type { NodeActorWorld } from '../world.ts';
import type { PeerLink } from './chain.ts';
import {
  currentMembership,
  draftBlock,
  hasBlockInEpoch,
  nextValidatorSet,
  readValidatorsEntry,
  retainUnrecordedRevocations,
  validateBlock,
  verifyReceivedMembership,
} from './content.ts';
import { type LedgerLostError, OriginPendingError } from './errors.ts';
import { KeyValueMachine } from './keyValue.ts';
import type { LossGuard } from './lossGuard.ts';
import { activeRecovery, isAuthorisedAfterTip, isCurrentRecovery } from './recovery.ts';
import { type Elector, Proposer } from './rounds.ts';
import { applyAnnouncedBlock } from './sync/apply.ts';
import type { SyncContext } from './sync/context.ts';
import { createContext } from './sync/context.ts';
import { SyncRun } from './sync/syncRun.ts';
import { Voter } from './voter.ts';

/** Timeout for a vote. It covers sending the block and two disk writes on each validator. */
const voteTimeoutMs = 3_000;
/** How long a sync waits for peers to send the cluster's first membership. The next attempt uses any late replies. */
const originWaitMs = 1_000;
const originKey = 'ledger.origin';

/** Sends an event to one of the ledger's actors. */
export type NotifyActor = (actor: 'ledger' | 'sync', event: 'validator.ready' | 'block.announced') => void;

/** The state that the ledger's actors share. It survives their restarts. */
export class ClusterLedger {
  readonly context: SyncContext;
  readonly run: SyncRun;
  readonly state: KeyValueMachine;
  readonly voter: Voter;
  readonly #world: NodeActorWorld;
  readonly #proposer: Proposer;
  readonly #lossGuard: LossGuard;
  /** Each validator's copy of the cluster's first membership, keyed by validator name. */
  readonly #originByPeer = new Map<string, SignedSnapshot>();
  /** The validators whose copies of the first membership were compared to choose the initial validator set. */
  readonly #peersWithCheckedOrigin = new Set<string>();

  constructor(nodeWorld: NodeActorWorld, notify: NotifyActor, lossGuard: LossGuard) {
    const world = { ...nodeWorld, store: lossGuard.store };
    this.#world = world;
    this.#lossGuard = lossGuard;
    const { identity, store } = world;
    this.state = new KeyValueMachine(store);
    retainUnrecordedRevocations(nodeWorld, this.state);
    const consensus = {
      pause: () => {
        this.voter.isVoting = false;
      },
      resume: () => {
        const wasPaused = !this.voter.isVoting;
        this.voter.isVoting = true;
        if (wasPaused) notify('ledger', 'validator.ready');
      },
    };
    const options = {
      link: this.#createLink(),
      consensus,
      chain: identity.cluster,
      systemKey: world.config.systemKey,
      state: this.state,
      compression: rawDeflate,
      prepare: (signal: AbortSignal) => this.#prepareForPoll(signal),
      onApplied: (height: number) => lossGuard.noteCommitted(height),
      validators: ledgerValidatorsOf(this.origin.snapshot),
      config: world.config.parameters.ledger,
    };
    const isOnlyValidator = (): boolean => world.facts.get(membersFact)?.validators.length === 1;
    this.context = { ...createContext(options, world), isOnlyValidator };
    this.run = new SyncRun(this.context);
    const { blocks, sets, chain } = this.context;
    sets.isAuthorisedAt = (voters, height) =>
      isAuthorisedAfterTip(world, { blocks, state: this.state }, voters, height);
    const onFellBehind = (): void => notify('sync', 'block.announced');
    this.voter = new Voter({
      chain,
      store,
      blocks,
      sets,
      sign: identity.sign,
      isLeader: (from, view) => {
        const leader = world.facts.get(leaderFact);
        return leader?.name === from && leader.term === termOfView(view);
      },
      validate: (block, set) => validateBlock(world, this.state, set, block),
      isCurrentRecovery: (voters, set) => isCurrentRecovery(world, voters, set),
      applyDecided: (decision) =>
        applyAnnouncedBlock(this.context, decision, (proven, payload) =>
          this.#recordNextValidatorSet(proven, readValidatorsEntry(decodeDelta(payload))),
        ),
      onFellBehind,
    });
    this.#proposer = new Proposer({
      chain,
      blocks,
      sets,
      listElectors: (set) => this.#electors(set),
      index: (set) => set.indexOf(this.#ownKey()),
      recovery: (set) => activeRecovery(world, this.context, set),
      draftBlock: (set) => draftBlock(world, this.state, set),
      onFellBehind,
    });
  }

  #createLink(): PeerLink {
    return {
      discover: () => this.otherValidators(),
      ask: async (peer, request, options) => {
        // Do not sync from a peer before checking its copy of the first membership. If this node had the wrong initial
        // validator set, it would reject the peer's valid proofs and ban the peer.
        if (this.context.blocks.height === 0 && !this.#peersWithCheckedOrigin.has(peer)) throw new OriginPendingError();
        return askVerb(this.#world.bus, peer, 'ledger.fetch', request, { ...options, format: 'cbor' });
      },
    };
  }

  /**
   * Lets the ledger continue without the blocks that it has lost. It does nothing if none are lost.
   * @throws StoreError
   */
  acceptLoss(): void {
    if (this.#findLoss() !== undefined) this.#lossGuard.accept(this.context.blocks.height);
  }

  /** Returns an error if the stored ledger is damaged, or lacks committed blocks that no other validator can supply. */
  #findLoss(): LedgerLostError | undefined {
    // A locked block is not lost, because the next round commits it again.
    const height = this.context.blocks.height + (this.voter.lock === undefined ? 0 : 1);
    return this.#lossGuard.findLoss(height, ledgerValidatorsOf(currentMembership(this.#world).snapshot).length === 1);
  }

  otherValidators(): readonly string[] {
    const { facts, identity } = this.#world;
    return (facts.get(membersFact)?.validators ?? []).flatMap(({ name }) => (name === identity.name ? [] : [name]));
  }

  /**
   * Finalises a block if anything has changed.
   * @param onViewsExhausted called with the term of the next view if a block is due but `term` has no views left
   * @returns whether changes may still be pending
   * @throws RoundError
   */
  async decide(term: number, onViewsExhausted: (laterTerm: number) => void): Promise<boolean> {
    if (!this.voter.isVoting) return true;
    if (!this.#isBlockDue()) return false;
    // The view of the last block matters if this validator has lost its votes.
    const view = Math.max(this.voter.nextView, this.context.blocks.link.view + 1, term * viewsPerTerm);
    if (termOfView(view) !== term) {
      onViewsExhausted(termOfView(view));
      return true;
    }
    const decision = await this.#proposer.decide(view);
    if (decision !== undefined) this.#world.log.info('block_decided', { height: decision.block.header.height });
    // The decided block may have come from an interrupted earlier round, so newer changes may still need a block.
    return this.#isBlockDue();
  }

  /** Each epoch has at most one new block, except that a recovery does not wait for the next epoch. */
  #isBlockDue(): boolean {
    const world = this.#world;
    const set = this.context.sets.newest;
    if (this.voter.lock !== undefined) return true;
    if (hasBlockInEpoch(world, this.state) && activeRecovery(world, this.context, set) === undefined) return false;
    return draftBlock(world, this.state, set) !== undefined;
  }

  #ownKey(): Uint8Array {
    const { facts, identity } = this.#world;
    return facts.get(membersFact)?.byName(identity.name)?.peerKey ?? new Uint8Array();
  }

  /** Returns every validator of the membership, with its index in the set and a function that sends it a request. */
  #electors(set: ValidatorSet): readonly Elector[] {
    const { facts, identity, bus } = this.#world;
    const ask = async (name: string, request: RoundRequest): Promise<RoundReply> => {
      if (name === identity.name) return this.voter.handleRequest(name, request);
      return askVerb(bus, name, 'ledger.round', request, { timeoutMs: voteTimeoutMs, format: 'cbor' });
    };
    // Validators that joined after the last block cannot vote yet, but are notified of the decision.
    return (facts.get(membersFact)?.validators ?? []).map(({ name, peerKey }) => ({
      index: set.indexOf(peerKey),
      ask: (request: RoundRequest) => ask(name, request),
    }));
  }

  /** Learns the validator set of the next block, if this block lists one. */
  #recordNextValidatorSet(proven: ProvenHeader, validators: readonly LedgerValidator[] | undefined): void {
    const { sets, chain } = this.context;
    const set = sets.lookup(proven.header.set);
    if (set === undefined || validators === undefined || sets.following(proven.header) !== undefined) return;
    sets.learn(chain, { proven, set: nextValidatorSet(set, validators) });
  }

  /**
   * Runs before each poll of the peers. It checks for lost blocks, and determines the validator set of the next block,
   * because syncing only reveals the sets that have already signed a block.
   * @throws LedgerLostError, which keeps this validator from voting
   */
  async #prepareForPoll(signal: AbortSignal): Promise<void> {
    const loss = this.#findLoss();
    if (loss !== undefined) throw loss;
    const { height, proven } = this.context.blocks;
    // This covers blocks that were committed by an earlier release, or just before a crash.
    this.context.onApplied?.(height);
    if (height === 0) await this.#fetchOrigin(signal);
    else if (proven?.header.height === height) this.#recordNextValidatorSet(proven, readValidatorsEntry(this.state));
    this.#liftInheritedBans();
  }

  /**
   * Lifts the bans on new validators while the ledger is waiting for a recovery. Bans apply to names, so a replacement
   * for a compromised validator inherits its ban. If the replacement is this node's only peer, this node could neither
   * sync nor vote until the ban expired, which can take a day.
   */
  #liftInheritedBans(): void {
    const { blocks, sets, peers } = this.context;
    const set = sets.following(blocks.last);
    if (set === undefined || !needsRecovery(set, ledgerValidatorsOf(currentMembership(this.#world).snapshot))) return;
    for (const { name, peerKey } of this.#world.facts.get(membersFact)?.validators ?? [])
      if (set.indexOf(peerKey) < 0) peers.liftBan(name);
  }

  /** The membership whose validators sign the first block. */
  get origin(): SignedSnapshot {
    const storedEnvelope = this.#world.store.get(originKey);
    return storedEnvelope === undefined
      ? currentMembership(this.#world)
      : verifyReceivedMembership(this.#world, storedEnvelope);
  }

  /**
   * Fetches the cluster's first membership, which a validator that joined later does not have. Every membership is
   * signed by an administrator, so any validator's copy can be trusted. The oldest one is used.
   */
  async #fetchOrigin(signal: AbortSignal): Promise<void> {
    const { sets, config } = this.context;
    const { bus, clock, store } = this.#world;
    const ask = async (name: string): Promise<void> => {
      const { envelope } = await askVerb(bus, name, 'ledger.origin', {}, { timeoutMs: config.peerTimeoutMs });
      this.#originByPeer.set(name, verifyReceivedMembership(this.#world, envelope));
    };
    await Promise.race([Promise.allSettled(this.otherValidators().map(ask)), delay(clock, originWaitMs, signal)]);
    const receivedOrigins = [...this.#originByPeer.values()];
    const { origin } = this;
    const oldestMembership = receivedOrigins.reduce((a, b) => (b.snapshot.seq < a.snapshot.seq ? b : a), origin);
    if (oldestMembership !== origin || store.get(originKey) === undefined)
      store.put(originKey, oldestMembership.envelope as StoreValue);
    sets.begin(ledgerValidatorsOf(oldestMembership.snapshot));
    for (const name of this.#originByPeer.keys()) this.#peersWithCheckedOrigin.add(name);
  }
}
