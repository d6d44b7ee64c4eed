/**
 * A test blockchain that holds its validators' keys, so that tests can add blocks, change validators and create a
 * commit proof for any block. The production code stores and serves the blocks.
 */

import { BlockStore } from '../../actors/ledger/blockStore.ts';
import type { BlockAnnouncement, PeerId, PeerLink } from '../../actors/ledger/chain.ts';
import { KeyValueMachine } from '../../actors/ledger/keyValue.ts';
import { PeerLimiters } from '../../actors/ledger/sync/bandwidth.ts';
import { Supplier } from '../../actors/ledger/sync/supplier.ts';
import { KnownSets } from '../../actors/ledger/validatorSets.ts';
import { concatBytes } from '../../protocol/bytes.ts';
import { createSigner, sha256 } from '../../protocol/crypto.ts';
import type { Signer } from '../../protocol/cryptoTypes.ts';
import {
  type Block,
  type BlockHeader,
  blockHash,
  blockHeaderBytes,
  decodeBlock,
  encodeHeader,
  noStateRoot,
  originOf,
} from '../../protocol/ledger/block.ts';
import {
  type Ballot,
  type Certificate,
  type CommitProof,
  certify,
  encodeProven,
  type Phase,
  type ProvenHeader,
  ValidatorSet,
  votedBytes,
} from '../../protocol/ledger/certificate.ts';
import { encodeDelta } from '../../protocol/ledger/state.ts';
import { replyBytesMax, type SyncPeerReply, type SyncPeerRequest } from '../../protocol/ledger/verbs.ts';
import { createMemoryStore } from '../../storage/memory/store.ts';
import type { Store } from '../../storage/store.ts';
import type { Clock } from '../../timing/clock.ts';
import { delay } from '../../timing/waiting.ts';

export interface TestChainOptions {
  /** The chain's name. Default: `test`. */
  readonly chain?: string;
  /** Number of validators in the first set. Default: 4. */
  readonly validators?: number;
  /** Seed for the keys. Chains with the same seed have the same validators. Default: 1. */
  readonly seed?: number;
  /** Whether payloads are state deltas. Default: true. */
  readonly hasState?: boolean;
  /** The clock for the bandwidth limit. Default: a clock that does not advance. */
  readonly clock?: Pick<Clock, 'elapsed'>;
  /** The store for the blocks. Default: an in-memory store. */
  readonly store?: Store;
  /** The bandwidth at which the chain serves its peers. Default: 0, which means no limit. */
  readonly bytesPerSecond?: number;
  /** Compresses the replies to peers. Default: no compression. */
  readonly deflate?: (bytes: Uint8Array) => Uint8Array;
}

/** Number of blocks per write. Blocks are batched because each store call has a high fixed cost. */
const blocksPerWrite = 512;
const batchBytesMax = 600_000;
const blockIntervalMs = 1_000;

const createSigners = (seed: number, set: number, count: number): readonly Signer[] =>
  Array.from({ length: count }, (_, i) => createSigner(sha256(Uint8Array.of(seed, set, i >> 8, i & 0xff))));

const createValidatorSet = (setNumber: number, signers: readonly Signer[]): ValidatorSet =>
  new ValidatorSet(
    setNumber,
    signers.map(({ publicKey }) => ({ key: publicKey, power: 1 })),
  );

export class TestChain {
  /** The chain's name. */
  readonly chain: string;
  /** The store of the chain's blocks. */
  readonly blocks: BlockStore;
  /** The validator sets, by number. */
  readonly sets: KnownSets;
  /** The chain's key-value state, or undefined if `hasState` is false. */
  readonly state: KeyValueMachine | undefined;
  /** Serves the chain's blocks to syncing peers. */
  readonly supplier: Supplier;
  readonly #seed: number;
  readonly #signers: (readonly Signer[])[];
  #view = 0;

  constructor(options: TestChainOptions = {}) {
    const { chain = 'test', validators = 4, seed = 1, hasState = true, store = createMemoryStore() } = options;
    const { clock = { elapsed: () => 0 }, bytesPerSecond = 0, deflate } = options;
    this.chain = chain;
    this.#seed = seed;
    const signers = createSigners(seed, 0, validators);
    this.#signers = [signers];
    this.blocks = new BlockStore(store, originOf(chain));
    this.sets = new KnownSets(store, createValidatorSet(0, signers).validators);
    this.state = hasState ? new KeyValueMachine(store) : undefined;
    this.supplier = new Supplier({
      blocks: this.blocks,
      sets: this.sets,
      state: this.state,
      clock,
      bytesPerSecond,
      deflate,
    });
  }

  /** The initial validator set, which a syncing node must trust. */
  get validators() {
    return this.sets.lookup(0)?.validators ?? [];
  }

  /**
   * Appends blocks and creates a commit proof for the last one. `payload` builds the payload for a height, by default a
   * small state change.
   */
  extend(count: number, payload = defaultPayload): this {
    const lastHeight = this.blocks.height + count;
    while (this.blocks.height < lastHeight)
      this.#append(Math.min(blocksPerWrite, lastHeight - this.blocks.height), payload, this.sets.newest);
    this.blocks.prove(this.proven());
    this.supplier.noteProven();
    return this;
  }

  /** Appends a block that hands over to a new set of `count` validators. */
  changeValidators(count: number): this {
    const setNumber = this.sets.newest.number + 1;
    const signers = createSigners(this.#seed, setNumber, count);
    const set = createValidatorSet(setNumber, signers);
    this.#append(1, defaultPayload, set);
    const problem = this.sets.learn(this.chain, { proven: this.proven(), set });
    if (problem !== undefined) throw new Error(`the chain does not accept its own validators: ${problem}`);
    this.#signers.push(signers);
    return this;
  }

  /** Returns a header, by default the last one, with a commit proof signed by its validators. */
  proven(header: BlockHeader | undefined = this.blocks.last, kind: CommitProof['kind'] = 'double'): ProvenHeader {
    if (header === undefined) throw new Error('the chain is empty');
    const prepared = this.certificate(header, 'prepare');
    if (kind === 'double') return { header, proof: { kind, prepared, committed: this.certificate(header, 'commit') } };
    const child = { ...header, height: header.height + 1, view: header.view + 1, parent: blockHash(header) };
    return { header, proof: { kind, prepared, child, childPrepared: this.certificate(child, 'prepare') } };
  }

  /** Returns the last block and its proof, in the form that `noteNewBlock` accepts. */
  announcement(): BlockAnnouncement {
    const { height } = this.blocks;
    const block = concatBytes(this.blocks.headers(height, height, 1), this.blocks.payloads(height, height, 0));
    return { block, proof: encodeProven(this.blocks.proven ?? this.proven()) };
  }

  /** Returns a certificate for a header, signed by the validators with these indexes, or by all of them. */
  certificate(header: BlockHeader, phase: Phase, voters?: readonly number[]): Certificate {
    const { set: setNumber, view, height } = header;
    const set = this.sets.lookup(setNumber) ?? this.sets.newest;
    const signers = this.#signers[setNumber] ?? [];
    const ballot: Ballot = { phase, set: setNumber, view, height, block: blockHash(header) };
    const signedBytes = votedBytes(this.chain, ballot);
    const votes = (voters ?? signers.map((_, i) => i)).map((voter) => ({
      ballot,
      voter,
      signature: signers[voter]?.sign(signedBytes) ?? new Uint8Array(64),
    }));
    return certify(ballot, votes, set);
  }

  #append(count: number, payload: (height: number) => Uint8Array, nextSet: ValidatorSet): void {
    const headers: Uint8Array[] = [];
    const payloads: Uint8Array[] = [];
    const set = this.sets.newest;
    let { height, hash: parent } = this.blocks.link;
    let bytes = 0;
    for (let i = 0; i < count && bytes < batchBytesMax; i++) {
      const content = payload(++height);
      bytes += content.length;
      this.state?.apply(content);
      const header = {
        height,
        view: ++this.#view,
        timeMs: height * blockIntervalMs,
        set: set.number,
        proposer: height % set.validators.length,
        payloadBytes: content.length,
        parent,
        payloadRoot: sha256(content),
        stateRoot: this.state?.root ?? noStateRoot,
        nextSet: nextSet.hash,
      };
      const encodedHeader = encodeHeader(header);
      parent = blockHash(encodedHeader);
      headers.push(encodedHeader);
      payloads.push(content);
    }
    const entries = this.state?.takeChanges() ?? {};
    this.blocks.append([{ headers: concatBytes(...headers), payloads: concatBytes(...payloads) }], { entries });
  }
}

/**
 * Returns the block at a height.
 * @throws MissingBlockError if the chain does not have it
 */
export const blockAt = ({ blocks }: TestChain, height: number): Block =>
  decodeBlock(concatBytes(blocks.headers(height, height, 1), blocks.payloads(height, height, 0)));

/** Number of distinct keys. They are overwritten repeatedly, so that the state stays small. */
const keyCount = 50;

const defaultPayload = (height: number): Uint8Array =>
  encodeDelta(
    new Map([[`key-${height % keyCount}`, Uint8Array.of(height >> 16, (height >> 8) & 0xff, height & 0xff)]]),
  );

// ── Peers ─────────────────────────────────────────────────────────────────────

/** Answers one request. A promise that never settles simulates a silent peer. */
export type TestPeer = (request: SyncPeerRequest, from: PeerId) => SyncPeerReply | Promise<SyncPeerReply>;

export interface TestNetwork extends PeerLink {
  readonly peers: Map<PeerId, TestPeer>;
  /** The peers that are currently unreachable. */
  readonly cut: Set<PeerId>;
  /** The log of all requests sent so far. */
  readonly asked: { readonly peer: PeerId; readonly question: SyncPeerRequest; readonly atMs: number }[];
  delayMs: number;
}

/**
 * Creates a virtual network of peers.
 * @param bytesPerSecond The bandwidth limit of each peer, or 0 for no limit
 */
export const createTestNetwork = (
  clock: Clock,
  peers: Readonly<Record<PeerId, TestPeer>>,
  bytesPerSecond = 0,
): TestNetwork => {
  const limiters = new PeerLimiters(clock, bytesPerSecond);
  const network: TestNetwork = {
    peers: new Map(Object.entries(peers)),
    cut: new Set(),
    asked: [],
    delayMs: 1,
    discover: () => [...network.peers.keys()],
    ask: async (peer, request, { signal }) => {
      network.asked.push({ peer, question: request, atMs: clock.elapsed() });
      const handleRequest = network.peers.get(peer);
      if (handleRequest === undefined || network.cut.has(peer)) return new Promise(() => {});
      const reply = await handleRequest(request, 'me');
      limiters.of(peer).take(reply.bytes?.length ?? 0);
      await delay(clock, network.delayMs + limiters.of(peer).waitMs(), signal);
      return network.cut.has(peer) ? new Promise(() => {}) : reply;
    },
  };
  return network;
};

/** Creates an honest peer that serves the chain. */
export const honest =
  ({ supplier }: TestChain): TestPeer =>
  (request, from) =>
    supplier.answer(from, request);

type Misbehaviour = (
  reply: SyncPeerReply,
  request: SyncPeerRequest,
  chain: TestChain,
) => SyncPeerReply | Promise<SyncPeerReply>;

/** Creates a misbehaviour that alters the bytes of replies to one kind of request. */
const tamperWith =
  (requestKind: SyncPeerRequest['want'], change: (bytes: Uint8Array, chain: TestChain) => Uint8Array): Misbehaviour =>
  ({ bytes, ...reply }, { want: requestedKind }, chain) =>
    requestedKind === requestKind
      ? { ...reply, bytes: change(bytes ?? new Uint8Array(1), chain) }
      : { ...reply, bytes };

const flipMiddleBit = (bytes: Uint8Array): Uint8Array => {
  const index = bytes.length >> 1;
  return bytes.with(index, (bytes[index] ?? 0) ^ 1);
};

/** The malicious behaviours, each of which transforms an honest reply. */
export const lies = {
  silent: () => new Promise<SyncPeerReply>(() => {}),
  /** Claims to have no data. */
  empty: () => ({ bytes: new Uint8Array() }),
  corrupt: tamperWith('payloads', flipMiddleBit),
  badHeaders: tamperWith('headers', flipMiddleBit),
  /** Claims a height that it cannot prove. */
  highHead: tamperWith('head', (_, chain) => {
    const { header, proof } = chain.proven();
    return encodeProven({ header: { ...header, height: Number.MAX_SAFE_INTEGER }, proof });
  }),
  /** Proves its chain tip with only two votes. */
  fewVotes: tamperWith('head', (_, chain) => {
    const { header } = chain.proven();
    const prepared = chain.certificate(header, 'prepare', [0, 1]);
    const committed = chain.certificate(header, 'commit', [0, 1]);
    return encodeProven({ header, proof: { kind: 'double', prepared, committed } });
  }),
  /** Sends only the first half of the payload bytes. */
  half: tamperWith('payloads', (bytes) => bytes.subarray(0, bytes.length >> 1)),
  /** Sends a reply far above the size limit. */
  huge: tamperWith('payloads', () => new Uint8Array(4 * replyBytesMax)),
  busy: () => ({ refused: 'busy', afterMs: 200 }),
  /** Sends chunks that do not belong to the snapshot. */
  badSnapshot: tamperWith('chunk', flipMiddleBit),
  garbage: () => ({ bytes: new TextEncoder().encode('I am no block') }),
  /** Sends the right number of headers, but all are copies of the first. */
  repeated: tamperWith('headers', (bytes) =>
    concatBytes(
      ...new Array<Uint8Array>(Math.floor(bytes.length / blockHeaderBytes)).fill(bytes.subarray(0, blockHeaderBytes)),
    ),
  ),
} satisfies Record<string, Misbehaviour>;
export type PeerMisbehaviour = keyof typeof lies;

/** Creates a malicious peer that serves the chain with one kind of misbehaviour. */
export const liar = (chain: TestChain, misbehaviour: PeerMisbehaviour): TestPeer => {
  const misbehave: Misbehaviour = lies[misbehaviour];
  return (request, from) => misbehave(chain.supplier.answer(from, request), request, chain);
};
