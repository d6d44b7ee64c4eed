/**
 * Simulates ledger consensus under leader changes, message loss and crashes. One validator may be Byzantine: it forgets
 * its votes, and as leader it ignores locks and proposes two blocks in one view. Every vote and applied block is
 * checked.
 */

import { Proposer } from '../../../actors/ledger/rounds.ts';
import { applyAnnouncedBlock } from '../../../actors/ledger/sync/apply.ts';
import type { SyncContext } from '../../../actors/ledger/sync/context.ts';
import { createContext } from '../../../actors/ledger/sync/context.ts';
import { fetchFromPeers } from '../../../actors/ledger/sync/fetch.ts';
import { SyncRun } from '../../../actors/ledger/sync/syncRun.ts';
import { Voter } from '../../../actors/ledger/voter.ts';
import { createMetrics } from '../../../index.ts';
import { KeyValueMachine } from '../../../ledger.ts';
import { toHex } from '../../../protocol/bytes.ts';
import { createSigner, sha256 } from '../../../protocol/crypto.ts';
import type { Signer } from '../../../protocol/cryptoTypes.ts';
import { IsochronError } from '../../../protocol/errors.ts';
import { blockHash } from '../../../protocol/ledger/block.ts';
import { encodeDelta } from '../../../protocol/ledger/state.ts';
import { type RoundReply, type RoundRequest, termOfView, viewsPerTerm } from '../../../protocol/ledger/verbs.ts';
import { createVirtualClock } from '../../../runtime/clock/virtualClock.ts';
import { silentLog } from '../../../runtime/observability/log/log.ts';
import { createSeededRandom } from '../../../runtime/world/random.ts';
import type { Random } from '../../../runtime/world/world.ts';
import { createMemoryStore, type MemoryStore } from '../../../storage/memory/store.ts';

const chain = 'rounds';
const validators = 4;
/** Length of the ballot at the end of a vote: phase, set, view, height and hash. */
const ballotBytes = 53;
const steps = 6;

interface Leader {
  readonly name: string;
  readonly term: number;
}

/** Records the history and checks the safety invariants. */
class Referee {
  readonly #blocks = new Map<number, string>();
  readonly #votes = new Map<string, string>();
  height = 0;
  /**
   * Validators that voted twice in one phase of one view. They are recorded because throwing would look like a lost
   * message.
   */
  readonly doubleVoters: string[] = [];

  /** @throws Error for two different blocks at the same height */
  applied(height: number, hash: string): void {
    const before = this.#blocks.get(height);
    if (before !== undefined && before !== hash) throw new Error(`two blocks of height ${height}`);
    this.#blocks.set(height, hash);
    this.height = Math.max(this.height, height);
  }

  voted(name: string, signed: Uint8Array): void {
    const ballot = signed.subarray(-ballotBytes);
    const slot = `${name} ${toHex(ballot.subarray(0, 13))}`;
    const block = toHex(ballot.subarray(21));
    if ((this.#votes.get(slot) ?? block) !== block) this.doubleVoters.push(name);
    this.#votes.set(slot, block);
  }
}

class Validator {
  readonly name: string;
  readonly #network: Network;
  readonly #signer: Signer;
  #store: MemoryStore = createMemoryStore();
  context!: SyncContext;
  voter!: Voter;
  #proposer!: Proposer;
  /** The leader as this validator sees it. */
  head: Leader | undefined;

  constructor(network: Network, index: number) {
    this.name = `v${index}`;
    this.#network = network;
    this.#signer = createSigner(sha256(Uint8Array.of(index)));
  }

  get key(): Uint8Array {
    return this.#signer.publicKey;
  }

  /** Restarts from what is on disk. */
  start(losesVotes = false): void {
    this.#store = createMemoryStore({ image: this.#store.crash('keep') });
    if (losesVotes) this.#store.delete('ledger.votes');
    const { clock, random, referee, others, all, isByzantine } = this.#network;
    const state = new KeyValueMachine(this.#store);
    const world = { clock, random, store: this.#store, log: silentLog, metrics: createMetrics() };
    const link = {
      discover: () => others(this).map(({ name }) => name),
      ask: async (peer: string, question: Parameters<SyncContext['supplier']['answer']>[1]) =>
        this.#network.reach(peer).context.supplier.answer(this.name, question),
    };
    const context = createContext({ chain, validators: all.map(({ key }) => ({ key, power: 1 })), link, state }, world);
    this.context = context;
    const { blocks, sets } = context;
    this.voter = new Voter({
      chain,
      store: this.#store,
      blocks,
      sets,
      sign: (bytes) => {
        if (!isByzantine(this)) referee.voted(this.name, bytes);
        return this.#signer.sign(bytes);
      },
      isLeader: (from, view) => this.head?.name === from && this.head.term === termOfView(view),
      // As in the cluster's ledger, the content of a block is outdated once the term has changed.
      validate: ({ header }) => (termOfView(header.view) === this.head?.term ? undefined : 'other_head'),
      applyDecided: (decided) => applyAnnouncedBlock(context, decided),
      onFellBehind: () => {
        this.voter.isVoting = false;
      },
    });
    this.voter.isVoting = true;
    this.#proposer = new Proposer({
      chain,
      blocks,
      sets,
      listElectors: () =>
        all.map(({ name }, index) => ({
          index,
          ask: async (request: RoundRequest): Promise<RoundReply> => {
            const voter = name === this.name ? this.voter : this.#network.reach(name).voter;
            const reply = voter.handleRequest(this.name, request);
            // A Byzantine leader pretends that no validator is locked and that the view is new.
            return isByzantine(this) && request.step === 'lock' ? { height: blocks.height } : reply;
          },
        })),
      index: () => all.indexOf(this),
      onFellBehind: () => {},
      draftBlock: () => {
        const payload = encodeDelta(new Map([[`k${Math.floor(5 * random.fraction())}`, random.bytes(4)]]));
        return { payload, stateRoot: state.rootAfter(payload), timeMs: clock.now(), nextSet: sets.newest };
      },
    });
  }

  /** Tries to commit one block. */
  async lead(term: number): Promise<void> {
    const first = term * viewsPerTerm;
    // A Byzantine leader reuses the same view for another block.
    const view = this.#network.isByzantine(this) ? first : Math.max(this.voter.nextView, first);
    if (termOfView(view) !== term || !this.voter.isVoting) return;
    await this.#proposer.decide(view).catch(ignoreExpected);
  }

  /** Fetches missing blocks from the others, and resumes voting when none are missing. */
  async catchUp(signal: AbortSignal): Promise<void> {
    const run = new SyncRun(this.context);
    try {
      const { height, targetHeight, isCertain } = await run.pollPeers(null, signal);
      const isBehind = targetHeight > height;
      if (isBehind) {
        await run.linkHeaders(signal);
        const request = run.transfer.createRequest({ from: height + 1, to: targetHeight });
        await run.applyRanges([await fetchFromPeers(this.context, request, signal)], signal);
        run.verifyChainTip();
      }
      this.voter.isVoting = isBehind || isCertain;
    } catch (error) {
      ignoreExpected(error);
    }
  }

  /** Reports its blocks to the referee. */
  report(): void {
    const { blocks } = this.context;
    for (let height = Math.max(1, blocks.first); height <= blocks.height; height++) {
      const header = blocks.headerAt(height);
      if (header !== undefined) this.#network.referee.applied(height, toHex(blockHash(header)));
    }
  }
}

/** Ignores expected failures, such as a missing quorum or a lost message. */
const ignoreExpected = (error: unknown): void => {
  if (!(error instanceof IsochronError) && !(error instanceof LostError)) throw error;
};

class LostError extends Error {}

class Network {
  readonly clock = createVirtualClock();
  readonly referee = new Referee();
  readonly random: Random;
  readonly all: readonly Validator[];
  /** The fraction of messages that are lost. */
  loss: number;
  readonly #hasByzantine: boolean;

  constructor(seed: number) {
    this.random = createSeededRandom(seed);
    this.loss = this.random.fraction() / 3;
    this.#hasByzantine = this.random.fraction() < 0.5;
    this.all = Array.from({ length: validators }, (_, i) => new Validator(this, i));
    for (const validator of this.all) validator.start();
  }

  readonly others = (validator: Validator): readonly Validator[] => this.all.filter((peer) => peer !== validator);
  readonly isByzantine = (validator: Validator): boolean => this.#hasByzantine && validator === this.all[0];

  /** @throws LostError */
  reach(name: string): Validator {
    const target = this.all.find((validator) => validator.name === name);
    if (target === undefined || this.random.fraction() < this.loss) throw new LostError(`${name} is out of reach`);
    return target;
  }

  /** Picks a new leader, which most validators learn about, and randomly restarts a node or lets one catch up. */
  async step(term: number, signal: AbortSignal): Promise<void> {
    const pick = (): Validator => this.all[Math.floor(validators * this.random.fraction())] as Validator;
    const leader = pick();
    for (const validator of this.all) {
      if (validator === leader || this.random.fraction() >= this.loss) validator.head = { name: leader.name, term };
    }
    // The previous leader may not know yet and keeps proposing.
    const previousLeader = pick();
    await Promise.all([
      leader.lead(term),
      previousLeader.head === undefined ? undefined : previousLeader.lead(previousLeader.head.term),
    ]);
    if (this.isByzantine(leader)) {
      leader.start(true);
      leader.head = { name: leader.name, term };
      await leader.lead(term);
    }
    if (this.random.fraction() < 0.3) pick().start();
    if (this.random.fraction() < 0.5) await pick().catchUp(signal);
    for (const validator of this.all) validator.report();
    if (this.referee.doubleVoters.length > 0)
      throw new Error(`voted twice in one view: ${this.referee.doubleVoters.join()}`);
  }
}

/**
 * Plays one random history, then heals the network and requires one more block to be committed.
 * @throws Error if an invariant is violated
 * @returns the number of committed blocks
 */
export const playRounds = async (seed: number): Promise<number> => {
  const network = new Network(seed);
  const { signal } = new AbortController();
  for (let term = 1; term <= steps; term++) await network.step(term, signal);
  network.loss = 0;
  const { height } = network.referee;
  for (let term = steps + 1; network.referee.height <= height; term++) {
    if (term > 3 * steps) throw new Error('no block was decided with a whole network');
    for (const validator of network.all) await validator.catchUp(signal);
    await network.step(term, signal);
  }
  return network.referee.height;
};
