/**
 * How validators decide on a block (HotStuff-2 with blocks that are proposed again). The head collects locks, then votes
 * for the block, then votes for the certificate of those.
 */
import { equalBytes, sha256 } from '../../protocol/crypto.ts';
import { IsochronError } from '../../protocol/errors.ts';
import { type Block, blockHash, decodeBlock, encodeBlock, outsideProposer } from '../../protocol/ledger/block.ts';
import {
  type Ballot,
  type Certificate,
  certify,
  encodeCertificate,
  encodeProven,
  findCertificateFault,
  isVoteValid,
  type ProvenHeader,
  readCertificate,
  type ValidatorSet,
  type Vote,
  votedBytes,
} from '../../protocol/ledger/certificate.ts';
import type { RoundReply, RoundRequest } from '../../protocol/ledger/verbs.ts';
import { WireReader } from '../../protocol/tlv.ts';
import type { Store } from '../../runtime/world.ts';
import type { BlockStore } from './blockStore.ts';
import type { Announced } from './chain.ts';
import type { KnownSets } from './validatorSets.ts';

// ── The head ──────────────────────────────────────────────────────────────────

export interface BlockDraft {
  readonly payload: Uint8Array;
  readonly stateRoot: Uint8Array;
  readonly timeMs: number;
  readonly nextSet: ValidatorSet;
}

export interface Elector {
  /** Index in the present set; −1 for one that is not in it yet and has no vote. */
  readonly index: number;
  /** Rejects when it cannot be reached. */
  ask(request: RoundRequest): Promise<RoundReply>;
}

interface ProposerOptions {
  readonly chain: string;
  readonly blocks: BlockStore;
  readonly sets: KnownSets;
  /** All validators of the present set, this one included. */
  readonly electors: () => readonly Elector[];
  /** Index of this validator in the present set; −1 if it is not in it yet. */
  readonly index: () => number;
  readonly draft: () => BlockDraft | undefined;
}

type BlockFailure = 'NO_QUORUM' | 'BEHIND';

/** A block was not decided; nothing is lost, and the next round tries again. */
export class RoundError extends IsochronError {
  declare readonly code: BlockFailure;

  constructor(code: BlockFailure, message: string) {
    super(code, 503, message);
  }
}

interface Proposal {
  readonly block: Block;
  readonly bytes: Uint8Array;
  readonly justify?: Uint8Array;
}

export class Proposer {
  readonly #options: ProposerOptions;

  constructor(options: ProposerOptions) {
    this.#options = options;
  }

  /**
   * Gets one block decided in this view: one that was left undecided, or else a new one.
   * @returns the block with its proof; undefined when there was nothing to write
   * @throws RoundError
   */
  async decide(view: number): Promise<{ readonly block: Block; readonly proven: ProvenHeader } | undefined> {
    const { sets, electors } = this.#options;
    const set = sets.newest;
    const all = electors();
    const locks = await answersOf(all, { step: 'lock', view });
    this.#requireQuorum(set, locks, 'are there');
    const proposal = this.#undecided(locks, set) ?? this.#draft(view, set);
    if (proposal === undefined) return undefined;
    const { block, bytes, justify } = proposal;
    const { header } = block;
    const ballot = { set: header.set, view, height: header.height, block: blockHash(header) };
    const prepared = await this.#collect(
      all,
      { step: 'prepare', view, block: bytes, ...(justify === undefined ? {} : { justify }) },
      { ...ballot, phase: 'prepare' },
    );
    const request = { step: 'commit', certificate: encodeCertificate(prepared) } as const;
    const committed = await this.#collect(all, request, { ...ballot, phase: 'commit' });
    const proven: ProvenHeader = { header, proof: { kind: 'double', prepared, committed } };
    await answersOf(all, { step: 'decided', block: bytes, proof: encodeProven(proven) });
    return { block, proven };
  }

  /** The undecided block with the latest certificate: others may have seen it decided. @throws RoundError */
  #undecided(answers: readonly ElectorReply[], set: ValidatorSet): Proposal | undefined {
    const { blocks, chain, sets } = this.#options;
    if (answers.some(({ reply }) => reply.height > blocks.height))
      throw new RoundError('BEHIND', 'others have more blocks');
    let latest: { readonly certificate: Certificate; readonly block: Uint8Array } | undefined;
    for (const { reply } of answers) {
      if (reply.certificate === undefined || reply.block === undefined) continue;
      const certificate = readCertificate(new WireReader(reply.certificate));
      const isLater = certificate.view > (latest?.certificate.view ?? -1);
      const isGood =
        certificate.height === blocks.height + 1 && certificate.set === set.number && certificate.phase === 'prepare';
      if (isLater && isGood && findCertificateFault(chain, certificate, sets.lookup) === undefined) {
        latest = { certificate, block: reply.block };
      }
    }
    if (latest === undefined) return undefined;
    const block = decodeBlock(latest.block);
    if (!equalBytes(blockHash(block.header), latest.certificate.block)) return undefined;
    return { block, bytes: latest.block, justify: encodeCertificate(latest.certificate) };
  }

  #draft(view: number, set: ValidatorSet): Proposal | undefined {
    const { blocks, draft, index } = this.#options;
    const content = draft();
    if (content === undefined) return undefined;
    const { payload, stateRoot, timeMs, nextSet } = content;
    const { height, hash } = blocks.link;
    const header = {
      height: height + 1,
      view,
      timeMs,
      set: set.number,
      proposer: index() < 0 ? outsideProposer : index(),
      payloadBytes: payload.length,
      parent: hash,
      payloadRoot: sha256(payload),
      stateRoot,
      nextSet: nextSet.hash,
    };
    const block = { header, payload };
    return { block, bytes: encodeBlock(block) };
  }

  /** Asks all for their votes and makes a certificate of them. @throws RoundError */
  async #collect(electors: readonly Elector[], request: RoundRequest, ballot: Ballot): Promise<Certificate> {
    const { chain, sets } = this.#options;
    const set = sets.newest;
    const answers = await answersOf(electors, request);
    const votes = answers.flatMap(({ index, reply }): readonly Vote[] => {
      const vote = { ballot, voter: index, signature: reply.signature ?? new Uint8Array() };
      return isVoteValid(chain, vote, set) ? [vote] : [];
    });
    this.#requireQuorum(
      set,
      votes.map(({ voter }) => ({ index: voter, reply: { height: 0 } })),
      `voted to ${ballot.phase}`,
    );
    return certify(ballot, votes, set);
  }

  #requireQuorum(set: ValidatorSet, answers: readonly ElectorReply[], what: string): void {
    const power = answers.reduce((sum, { index }) => sum + (set.validators[index]?.power ?? 0), 0);
    if (set.isQuorum(power)) return;
    throw new RoundError('NO_QUORUM', `only ${answers.length} of ${set.validators.length} validators ${what}`);
  }
}

interface ElectorReply {
  readonly index: number;
  readonly reply: RoundReply;
}

const answersOf = async (electors: readonly Elector[], request: RoundRequest): Promise<readonly ElectorReply[]> => {
  const answers = await Promise.allSettled(electors.map((elector) => elector.ask(request)));
  return answers.flatMap((answer, i) => {
    const index = electors[i]?.index ?? -1;
    return answer.status === 'fulfilled' && answer.value.refused === undefined ? [{ index, reply: answer.value }] : [];
  });
};

// ── Every validator ───────────────────────────────────────────────────────────

interface VoteBook {
  /** It votes in no view below this one. */
  readonly view: number;
  /** The last view in which it has voted for a block. */
  readonly voted: number;
  /** The last block that it has seen certified, with the certificate. */
  readonly lock: { readonly certificate: Uint8Array; readonly block: Uint8Array } | null;
}

interface VoterOptions {
  readonly chain: string;
  readonly store: Pick<Store, 'get' | 'put'>;
  readonly blocks: BlockStore;
  readonly sets: KnownSets;
  readonly sign: (bytes: Uint8Array) => Uint8Array;
  /** Whether this sender may propose in that view. */
  readonly leads: (from: string, view: number) => boolean;
  /** Why a new block should not be decided; undefined if it is fine. */
  readonly judge: (block: Block) => string | undefined;
  /** Applies a decided block if it follows the last one here. @throws IsochronError when it is not proved */
  readonly take: (decided: Announced) => 'applied' | 'known' | 'ahead';
  readonly fellBehind: () => void;
}

/** Entry of the store with its votes: a validator that forgets them could vote twice. */
export const votesKey = 'ledger.votes';
const emptyBook: VoteBook = { view: 0, voted: 0, lock: null };

const decodeCertificate = (bytes: Uint8Array): Certificate => {
  const reader = new WireReader(bytes);
  const certificate = readCertificate(reader);
  reader.requireNothingAfter();
  return certificate;
};

/**
 * Three rules make decisions final: one vote in a view; none in a view before the last one promised; and a validator that
 * has seen a block certified votes for another only if that one was certified later. What they need is on disk before a
 * vote leaves.
 */
export class Voter {
  readonly #options: VoterOptions;
  #book: VoteBook;
  /** The block of the last vote; its payload is not sent again for the second phase. */
  #candidate: { readonly block: Block; readonly bytes: Uint8Array } | undefined;
  /** False while blocks are missing: a validator must not vote on what it cannot check. */
  participates = false;

  constructor(options: VoterOptions) {
    this.#options = options;
    this.#book = (options.store.get(votesKey) as VoteBook | undefined) ?? emptyBook;
  }

  /** The lowest view in which this validator may still propose. */
  get nextView(): number {
    return Math.max(this.#book.view, this.#book.voted) + 1;
  }

  /** Answers the head. @throws WireError for bytes that cannot be read; StoreError: then there is no vote */
  answer(from: string, request: RoundRequest): RoundReply {
    if (request.step === 'decided') return this.#decided(request);
    if (!this.participates) return this.#refuse('away');
    switch (request.step) {
      case 'lock':
        return this.#promise(from, request.view);
      case 'prepare':
        return this.#prepare(from, request);
      case 'commit':
        return this.#commit(from, decodeCertificate(request.certificate));
    }
  }

  #refuse(refused: string): RoundReply {
    return { height: this.#options.blocks.height, refused };
  }

  #promise(from: string, view: number): RoundReply {
    if (!this.#options.leads(from, view)) return this.#refuse('not_the_head');
    if (view <= Math.max(this.#book.view, this.#book.voted)) return this.#refuse('old_view');
    this.#write({ ...this.#book, view });
    const { height } = this.#options.blocks;
    const { lock } = this;
    return lock === undefined ? { height } : { height, ...lock };
  }

  /** What it is locked on, if that may be the next block. */
  get lock(): { readonly certificate: Uint8Array; readonly block: Uint8Array } | undefined {
    const { lock } = this.#book;
    if (lock === null || decodeCertificate(lock.certificate).height !== this.#options.blocks.height + 1)
      return undefined;
    return lock;
  }

  #prepare(from: string, { view, block: bytes, justify }: Extract<RoundRequest, { step: 'prepare' }>): RoundReply {
    const { leads, judge } = this.#options;
    if (!leads(from, view)) return this.#refuse('not_the_head');
    if (view < this.#book.view || view <= this.#book.voted) return this.#refuse('old_view');
    const block = decodeBlock(bytes);
    const fault = this.#findFault(block, view, justify) ?? judge(block);
    if (fault !== undefined) return this.#refuse(fault);
    this.#write({ ...this.#book, view, voted: view });
    this.#candidate = { block, bytes };
    return this.#vote({
      phase: 'prepare',
      set: block.header.set,
      view,
      height: block.header.height,
      block: blockHash(block.header),
    });
  }

  #findFault({ header }: Block, view: number, justify: Uint8Array | undefined): string | undefined {
    const { chain, blocks, sets, fellBehind } = this.#options;
    const { height, hash } = blocks.link;
    if (header.height !== height + 1) {
      if (header.height > height + 1) fellBehind();
      return header.height > height + 1 ? 'behind' : 'old_height';
    }
    if (!equalBytes(header.parent, hash) || header.view > view) return 'wrong_parent';
    const earlier = justify === undefined ? undefined : decodeCertificate(justify);
    if (earlier !== undefined) {
      const isForIt =
        earlier.phase === 'prepare' && equalBytes(earlier.block, blockHash(header)) && earlier.view < view;
      if (!isForIt || findCertificateFault(chain, earlier, sets.lookup) !== undefined) return 'bad_certificate';
    } else if (header.view !== view) return 'wrong_view';
    const { lock } = this;
    if (lock === undefined) return undefined;
    const locked = decodeCertificate(lock.certificate);
    const isAllowed = equalBytes(locked.block, blockHash(header)) || (earlier?.view ?? -1) > locked.view;
    return isAllowed ? undefined : 'locked';
  }

  #commit(from: string, certificate: Certificate): RoundReply {
    const { chain, sets, leads } = this.#options;
    const { view, block, height, set } = certificate;
    if (!leads(from, view)) return this.#refuse('not_the_head');
    if (view < this.#book.view) return this.#refuse('old_view');
    const candidate = this.#candidate;
    if (candidate === undefined || !equalBytes(blockHash(candidate.block.header), block))
      return this.#refuse('unknown_block');
    if (certificate.phase !== 'prepare' || height !== this.#options.blocks.height + 1)
      return this.#refuse('old_height');
    if (findCertificateFault(chain, certificate, sets.lookup) !== undefined) return this.#refuse('bad_certificate');
    this.#write({ ...this.#book, view, lock: { certificate: encodeCertificate(certificate), block: candidate.bytes } });
    return this.#vote({ phase: 'commit', set, view, height, block });
  }

  /** While blocks are missing, it only takes note that there are more. */
  #decided(decided: Announced): RoundReply {
    const { blocks, take, fellBehind } = this.#options;
    if (!this.participates || take(decided) === 'ahead') fellBehind();
    return { height: blocks.height };
  }

  #vote(ballot: Ballot): RoundReply {
    const { chain, sign, blocks } = this.#options;
    return { height: blocks.height, signature: sign(votedBytes(chain, ballot)) };
  }

  /** Before the reply leaves: a validator that forgets a vote could vote twice. */
  #write(book: VoteBook): void {
    this.#options.store.put(votesKey, { ...book });
    this.#book = book;
  }
}
