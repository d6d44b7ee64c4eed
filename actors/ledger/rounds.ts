/**
 * Consensus on a block with HotStuff-2, one block at a time. The leader collects the validators' locks, then prepare
 * votes for a block, and then commit votes for the prepare certificate. A validator locks on a block when it casts its
 * commit vote. This file is the leader's side, and `voter.ts` is the validators' side.
 *
 * A view is a numbered attempt to decide a block, and a certificate is a quorum of votes from one view.
 *
 * Safety. A quorum is locked on every committed block. Any later quorum contains an honest member of that quorum, which
 * votes for another block only if that block has a later prepare certificate. No other block can therefore get one.
 * docs/contributing/ledger-safety.md has the full argument, including the quorums that an administrator authorises.
 *
 * Liveness. The leader must re-propose the block with the latest certificate, however old it is. Its content (time,
 * leader, configuration) may be outdated by then, so a validator checks the content only of a block without a
 * certificate. That is sufficient, because the first certificate of any block consists of votes for an uncertified
 * block, and more than a third of the validators are honest ones that checked it then. The certificate must come from
 * the validator set of this height, because the keys of retired sets are no longer trusted.
 */
import { sha256 } from '../../protocol/crypto.ts';
import { IsochronError } from '../../protocol/errors.ts';
import { type Block, blockHash, decodeBlock, encodeBlock, unlistedProposerIndex } from '../../protocol/ledger/block.ts';
import {
  type Ballot,
  type Certificate,
  certify,
  encodeCertificate,
  encodeProven,
  isVoteValid,
  type ProvenHeader,
  type ValidatorSet,
  type Vote,
} from '../../protocol/ledger/certificate.ts';
import { RecoveryVoters } from '../../protocol/ledger/recovery.ts';
import type { RoundReply, RoundRequest } from '../../protocol/ledger/verbs.ts';
import { WireError } from '../../protocol/tlv.ts';
import type { BlockStore } from './blockStore.ts';
import type { KnownSets } from './validatorSets.ts';
import { decodeCertificate, hasPrepareQuorum } from './voter.ts';

export interface BlockDraft {
  readonly payload: Uint8Array;
  readonly stateRoot: Uint8Array;
  readonly timeMs: number;
  readonly nextSet: ValidatorSet;
}

/** A validator to which the leader sends the requests of a round. */
export interface Elector {
  /** The validator's index in the current set, or −1 if it is not in the set yet and has no vote. */
  readonly index: number;
  /** Sends a request to the validator. Rejects if it is unreachable. */
  ask(request: RoundRequest): Promise<RoundReply>;
}

interface ProposerOptions {
  readonly chain: string;
  readonly blocks: BlockStore;
  readonly sets: KnownSets;
  /** Returns all validators, including this one. */
  readonly listElectors: (set: ValidatorSet) => readonly Elector[];
  /** Returns this validator's index in the set, or −1 if it is not in the set yet. */
  readonly index: (set: ValidatorSet) => number;
  /** Returns the replacement voters that an administrator has authorised after a loss of quorum, if any. */
  readonly recovery?: (set: ValidatorSet) => RecoveryVoters | undefined;
  readonly draftBlock: (set: ValidatorSet) => BlockDraft | undefined;
  /** Called when another validator reports more blocks than this one has. */
  readonly onFellBehind: () => void;
}

type RoundErrorCode = 'NO_QUORUM' | 'BEHIND';

/** A round did not finalise a block. Nothing is lost, and the next round retries. */
class RoundError extends IsochronError {
  declare readonly code: RoundErrorCode;

  constructor(code: RoundErrorCode, message: string) {
    super(code, 503, message);
  }
}

interface Proposal {
  readonly block: Block;
  readonly bytes: Uint8Array;
  /** The block's prepare certificate from an earlier view, if it is being proposed again. */
  readonly justify?: Uint8Array;
}

export class Proposer {
  readonly #options: ProposerOptions;

  constructor(options: ProposerOptions) {
    this.#options = options;
  }

  /**
   * Finalises one block in this view: a previously undecided one if there is any, or else a new one.
   * @returns the block with its proof, or undefined if there was nothing to write
   * @throws RoundError
   */
  async decide(view: number): Promise<{ readonly block: Block; readonly proven: ProvenHeader } | undefined> {
    const { blocks, sets, listElectors, recovery } = this.#options;
    const { height } = blocks;
    const set = sets.following(blocks.last);
    if (set === undefined) throw new RoundError('BEHIND', 'the validator set for the next block is not known yet');
    const voters = recovery?.(set) ?? set;
    const roundElectors = listElectors(voters);
    const lockReplies = await collectReplies(roundElectors, { step: 'lock', view });
    this.#requireLockQuorum(voters, height, lockReplies);
    const proposal = this.#findLockedProposal(lockReplies, set) ?? this.#draftProposal(view, set);
    if (proposal === undefined) return undefined;
    const { block, bytes, justify } = proposal;
    const { header } = block;
    const ballot = { set: header.set, view, height: header.height, block: blockHash(header) };
    const prepareCertificate = await this.#collectVotes(
      voters,
      roundElectors,
      { step: 'prepare', view, block: bytes, ...(justify === undefined ? {} : { justify }) },
      { ...ballot, phase: 'prepare' },
    );
    const request = { step: 'commit', certificate: encodeCertificate(prepareCertificate) } as const;
    const commitCertificate = await this.#collectVotes(voters, roundElectors, request, { ...ballot, phase: 'commit' });
    const proven: ProvenHeader = {
      header,
      proof: { kind: 'double', prepared: prepareCertificate, committed: commitCertificate },
    };
    // The replies do not matter, because the block is final and a validator that misses it syncs later.
    await collectReplies(roundElectors, { step: 'decided', block: bytes, proof: encodeProven(proven) });
    return { block, proven };
  }

  /**
   * Checks that a quorum has replied to the lock request. A validator that reports a greater height triggers a sync,
   * but the round continues if a quorum remains without it. Heights are unproven, so one false report could otherwise
   * block every round.
   * @throws RoundError
   */
  #requireLockQuorum(set: ValidatorSet, height: number, replies: readonly ElectorReply[]): void {
    const { blocks, onFellBehind } = this.#options;
    if (blocks.height !== height) throw new RoundError('BEHIND', 'a block arrived during the round');
    const upToDateReplies = replies.filter(({ reply }) => reply.height <= height);
    if (upToDateReplies.length < replies.length) {
      onFellBehind();
      if (!isQuorum(set, upToDateReplies)) throw new RoundError('BEHIND', 'other validators have more blocks');
    }
    requireQuorum(set, upToDateReplies, 'are reachable');
  }

  /** Returns the undecided block with the latest certificate, because other validators may have seen it committed. */
  #findLockedProposal(replies: readonly ElectorReply[], set: ValidatorSet): Proposal | undefined {
    const locks = replies.flatMap(({ reply }) => this.#readLock(reply, set) ?? []);
    return locks.toSorted((a, b) => b.view - a.view)[0];
  }

  /**
   * Returns the lock in a reply if it has a valid certificate for the next block. Invalid locks are ignored, so that a
   * forged lock cannot hide a real one.
   */
  #readLock(reply: RoundReply, set: ValidatorSet): (Proposal & { readonly view: number }) | undefined {
    const { blocks } = this.#options;
    const { certificate: justify, block: bytes } = reply;
    if (!(justify instanceof Uint8Array && bytes instanceof Uint8Array)) return undefined;
    try {
      const certificate = decodeCertificate(justify);
      const block = decodeBlock(bytes);
      const isValid =
        block.header.height === blocks.height + 1 && hasPrepareQuorum(this.#options, certificate, block.header, set);
      return isValid ? { block, bytes, justify, view: certificate.view } : undefined;
    } catch (error) {
      if (error instanceof WireError) return undefined;
      throw error;
    }
  }

  /** Builds a new block on top of the last one, or returns undefined if there is nothing to record. */
  #draftProposal(view: number, set: ValidatorSet): Proposal | undefined {
    const { blocks, draftBlock, index } = this.#options;
    const content = draftBlock(set);
    if (content === undefined) return undefined;
    const { payload, stateRoot, timeMs, nextSet } = content;
    const { height, hash } = blocks.link;
    const header = {
      height: height + 1,
      view,
      timeMs,
      set: set.number,
      proposer: index(set) < 0 ? unlistedProposerIndex : index(set),
      payloadBytes: payload.length,
      parent: hash,
      payloadRoot: sha256(payload),
      stateRoot,
      nextSet: nextSet.hash,
    };
    const block = { header, payload };
    return { block, bytes: encodeBlock(block) };
  }

  /**
   * Collects votes from all validators and combines them into a certificate.
   * @throws RoundError
   */
  async #collectVotes(
    set: ValidatorSet,
    electors: readonly Elector[],
    request: RoundRequest,
    ballot: Ballot,
  ): Promise<Certificate> {
    const { chain } = this.#options;
    const toVote = ({ index, reply: { signature } }: ElectorReply): Vote => ({
      ballot,
      voter: index,
      signature: signature instanceof Uint8Array ? signature : new Uint8Array(),
    });
    const validReplies = (await collectReplies(electors, request)).filter((result) =>
      isVoteValid(chain, toVote(result), set),
    );
    requireQuorum(set, validReplies, `voted to ${ballot.phase}`);
    const certificate = certify(ballot, validReplies.map(toVote), set);
    return set instanceof RecoveryVoters ? { ...certificate, recovery: set.authorisation } : certificate;
  }
}

const isQuorum = (set: ValidatorSet, replies: readonly ElectorReply[]): boolean =>
  set.isQuorum(replies.reduce((sum, { index }) => sum + (set.validators[index]?.power ?? 0), 0));

/** @throws RoundError */
const requireQuorum = (set: ValidatorSet, replies: readonly ElectorReply[], description: string): void => {
  if (isQuorum(set, replies)) return;
  throw new RoundError('NO_QUORUM', `only ${replies.length} of ${set.validators.length} validators ${description}`);
};

interface ElectorReply {
  readonly index: number;
  readonly reply: RoundReply;
}

/** Sends a request to all validators, and returns the replies of those that were reachable and did not refuse it. */
const collectReplies = async (
  electors: readonly Elector[],
  request: RoundRequest,
): Promise<readonly ElectorReply[]> => {
  const replies = await Promise.allSettled(electors.map((elector) => elector.ask(request)));
  return replies.flatMap((result, i) => {
    const index = electors[i]?.index ?? -1;
    return result.status === 'fulfilled' && result.value.refused === undefined ? [{ index, reply: result.value }] : [];
  });
};
