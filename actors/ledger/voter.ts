/**
 * A validator's side of ledger consensus (HotStuff-2): it decides whether to vote for the leader's block.
 *
 * A view is a numbered attempt to decide a block, and a certificate is a quorum of votes from one view. In each view,
 * the leader asks for the validator's `lock`, then for a `prepare` vote on a block, and then for a `commit` vote on
 * the prepare certificate, which locks the validator on that block. Finally it announces the block as `decided`. A
 * block that is proposed again comes with its earlier certificate (`justify`). `rounds.ts` explains why this is safe.
 */
import { equalBytes } from '../../protocol/crypto.ts';
import { type Block, type BlockHeader, blockHash, decodeBlock, headerAt } from '../../protocol/ledger/block.ts';
import {
  type Ballot,
  type Certificate,
  encodeCertificate,
  findCertificateFault,
  readCertificate,
  type ValidatorSet,
  votedBytes,
} from '../../protocol/ledger/certificate.ts';
import type { RecoveryVoters } from '../../protocol/ledger/recovery.ts';
import type { RoundReply, RoundRequest } from '../../protocol/ledger/verbs.ts';
import { WireReader } from '../../protocol/tlv.ts';
import type { Store } from '../../storage/store.ts';
import type { BlockStore } from './blockStore.ts';
import type { BlockAnnouncement } from './chain.ts';
import type { KnownSets } from './validatorSets.ts';

interface VotingState {
  /** The validator does not vote in any view below this one. */
  readonly view: number;
  /** The last view in which the validator cast a prepare vote. */
  readonly voted: number;
  /** The last block for which the validator saw a prepare certificate, with that certificate. */
  readonly lock: { readonly certificate: Uint8Array; readonly block: Uint8Array } | null;
}

interface VoterOptions {
  readonly chain: string;
  readonly store: Pick<Store, 'get' | 'put'>;
  readonly blocks: BlockStore;
  readonly sets: KnownSets;
  readonly sign: (bytes: Uint8Array) => Uint8Array;
  /** Checks whether a sender may propose in a view. */
  readonly isLeader: (from: string, view: number) => boolean;
  /** Returns the reason why the content of an uncertified block is unacceptable, or undefined if it is acceptable. */
  readonly validate: (block: Block, set: ValidatorSet) => string | undefined;
  /** Checks whether a recovery authorisation may be used now. Default: every valid one may. */
  readonly isCurrentRecovery?: (voters: RecoveryVoters, set: ValidatorSet) => boolean;
  /**
   * Applies a decided block if it extends the local chain. Returns `ahead` if earlier blocks are missing.
   * @throws IsochronError if its proof is invalid
   */
  readonly applyDecided: (decision: BlockAnnouncement) => 'applied' | 'known' | 'ahead';
  /** Called when a request shows that this validator is missing blocks. */
  readonly onFellBehind: () => void;
}

/** The store key of the voting state. A validator that lost it could vote twice. */
export const votesKey = 'ledger.votes';
const initialVotingState: VotingState = { view: 0, voted: 0, lock: null };

/** Checks that a quorum of this set has cast prepare votes for this block. */
export const hasPrepareQuorum = (
  { chain, sets }: Pick<VoterOptions, 'chain' | 'sets'>,
  certificate: Certificate,
  header: BlockHeader,
  set: ValidatorSet,
): boolean =>
  certificate.phase === 'prepare' &&
  certificate.set === set.number &&
  certificate.height === header.height &&
  equalBytes(certificate.block, blockHash(header)) &&
  findCertificateFault(chain, certificate, () => set, sets.recoveryVoters) === undefined;

/** @throws WireError */
export const decodeCertificate = (bytes: Uint8Array): Certificate => {
  const reader = new WireReader(bytes);
  const certificate = readCertificate(reader);
  reader.requireNoTrailingBytes();
  return certificate;
};

/**
 * The voting side of consensus. Three rules make decisions final. A validator votes once per view. It never votes in a
 * view below the last one it promised. Once it has seen a block certified, it votes for another only if that one was
 * certified later. The state behind these rules is persisted before a vote is sent.
 */
export class Voter {
  readonly #options: VoterOptions;
  #votingState: VotingState;
  /** The block of the last prepare vote. It is kept because the commit request contains only the certificate. */
  #votedBlock: { readonly block: Block; readonly bytes: Uint8Array } | undefined;
  /** False while blocks are missing, because a validator must not vote on what it cannot verify. */
  isVoting = false;

  constructor(options: VoterOptions) {
    this.#options = options;
    this.#votingState = (options.store.get(votesKey) as VotingState | undefined) ?? initialVotingState;
  }

  /** The lowest view in which this validator may still propose. */
  get nextView(): number {
    return Math.max(this.#votingState.view, this.#votingState.voted) + 1;
  }

  /**
   * Handles a request from the leader.
   * @throws WireError for malformed bytes, or StoreError, in which case no vote is cast
   */
  handleRequest(from: string, request: RoundRequest): RoundReply {
    if (request.step === 'decided') return this.#handleDecided(request);
    if (!this.isVoting) return this.#reject('away');
    switch (request.step) {
      case 'lock':
        return this.#promiseView(from, request.view);
      case 'prepare':
        return this.#prepare(from, request);
      case 'commit':
        return this.#commit(from, decodeCertificate(request.certificate));
    }
  }

  /**
   * Refuses a request. The reasons are sent to the leader: `away` means that this validator is not voting at present,
   * and `not_the_head` that the sender is not the leader of the view.
   */
  #reject(reason: string): RoundReply {
    return { height: this.#options.blocks.height, refused: reason };
  }

  /** Promises not to vote in any earlier view, and reports the current lock. */
  #promiseView(from: string, view: number): RoundReply {
    if (!this.#options.isLeader(from, view)) return this.#reject('not_the_head');
    if (view <= Math.max(this.#votingState.view, this.#votingState.voted)) return this.#reject('old_view');
    this.#persist({ ...this.#votingState, view });
    const { height } = this.#options.blocks;
    const { lock } = this;
    return lock === undefined ? { height } : { height, ...lock };
  }

  /** The current lock, if it is on the next block. */
  get lock(): { readonly certificate: Uint8Array; readonly block: Uint8Array } | undefined {
    const { lock } = this.#votingState;
    if (lock === null || decodeCertificate(lock.certificate).height !== this.#options.blocks.height + 1)
      return undefined;
    return lock;
  }

  /** The header of the last block that this validator voted to commit. */
  get lastLockedHeader(): BlockHeader | undefined {
    const { lock } = this.#votingState;
    return lock === null ? undefined : headerAt(lock.block);
  }

  /** Casts a prepare vote for the leader's block, unless it is invalid or a voting rule forbids it. */
  #prepare(from: string, { view, block: bytes, justify }: Extract<RoundRequest, { step: 'prepare' }>): RoundReply {
    const { isLeader } = this.#options;
    if (!isLeader(from, view)) return this.#reject('not_the_head');
    if (view < this.#votingState.view || view <= this.#votingState.voted) return this.#reject('old_view');
    const block = decodeBlock(bytes);
    const fault = this.#findRejectionReason(block, view, justify);
    if (fault !== undefined) return this.#reject(fault);
    this.#persist({ ...this.#votingState, view, voted: view });
    this.#votedBlock = { block, bytes };
    return this.#vote({
      phase: 'prepare',
      set: block.header.set,
      view,
      height: block.header.height,
      block: blockHash(block.header),
    });
  }

  #findRejectionReason(block: Block, view: number, justify: Uint8Array | undefined): string | undefined {
    const { blocks, sets, validate: validateContent, onFellBehind } = this.#options;
    const { header } = block;
    const parent = blocks.link;
    if (header.height <= parent.height) return 'old_height';
    const set = sets.following(blocks.last);
    if (header.height > parent.height + 1 || set === undefined) {
      onFellBehind();
      return 'behind';
    }
    if (!equalBytes(header.parent, parent.hash)) return 'wrong_parent';
    // Reject an inconsistent view or set now, because such a block could be committed but would then fail to apply.
    if (header.view > view || header.view <= parent.view) return 'wrong_view';
    if (header.set !== set.number) return 'wrong_set';
    if (justify === undefined) {
      if (header.view !== view) return 'wrong_view';
      return this.#mayVoteFor(header, -1) ? validateContent(block, set) : 'locked';
    }
    const priorCertificate = decodeCertificate(justify);
    if (priorCertificate.view >= view || !hasPrepareQuorum(this.#options, priorCertificate, header, set))
      return 'bad_certificate';
    return this.#mayVoteFor(header, priorCertificate.view) ? undefined : 'locked';
  }

  /**
   * Applies the locking rule.
   * @param certifiedView the view of the block's certificate, or −1 if it has none
   */
  #mayVoteFor(header: BlockHeader, certifiedView: number): boolean {
    const { lock } = this;
    if (lock === undefined) return true;
    const lockCertificate = decodeCertificate(lock.certificate);
    return equalBytes(lockCertificate.block, blockHash(header)) || certifiedView > lockCertificate.view;
  }

  /** Locks on the block of the last prepare vote and casts a commit vote, if the certificate is valid for it. */
  #commit(from: string, certificate: Certificate): RoundReply {
    const { blocks, sets, isLeader } = this.#options;
    const { view, block, height } = certificate;
    if (!isLeader(from, view)) return this.#reject('not_the_head');
    if (view < this.#votingState.view) return this.#reject('old_view');
    const votedBlock = this.#votedBlock;
    if (votedBlock === undefined || !equalBytes(blockHash(votedBlock.block.header), block))
      return this.#reject('unknown_block');
    if (height !== blocks.height + 1) return this.#reject('old_height');
    const set = sets.following(blocks.last);
    if (set === undefined || !hasPrepareQuorum(this.#options, certificate, votedBlock.block.header, set))
      return this.#reject('bad_certificate');
    const recoveryVoters = certificate.recovery && sets.recoveryVoters(certificate.recovery, set, height);
    if (recoveryVoters && this.#options.isCurrentRecovery?.(recoveryVoters, set) === false)
      return this.#reject('outdated_recovery');
    this.#persist({
      ...this.#votingState,
      view,
      lock: { certificate: encodeCertificate(certificate), block: votedBlock.bytes },
    });
    return this.#vote({ phase: 'commit', set: set.number, view, height, block });
  }

  /** Applies a decided block. While blocks are missing, it only triggers a sync. */
  #handleDecided(decision: BlockAnnouncement): RoundReply {
    const { blocks, applyDecided, onFellBehind } = this.#options;
    if (!this.isVoting || applyDecided(decision) === 'ahead') onFellBehind();
    return { height: blocks.height };
  }

  #vote(ballot: Ballot): RoundReply {
    const { chain, sign, blocks } = this.#options;
    return { height: blocks.height, signature: sign(votedBytes(chain, ballot)) };
  }

  /** Persists the voting state before the reply is sent, because a validator that forgets a vote could vote twice. */
  #persist(votingState: VotingState): void {
    this.#options.store.put(votesKey, { ...votingState });
    this.#votingState = votingState;
  }
}
