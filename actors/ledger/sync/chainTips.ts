/**
 * Asks peers for the chain tip (`head`), the newest block, and for the validator sets that lead to it. Only proven
 * blocks count, which are those with a valid finality proof, so no peer can invent a height. Trade-off: the headers
 * must be fetched before the first payload.
 */
import { equalBytes } from '../../../protocol/crypto.ts';
import { blockHash, encodeHeader } from '../../../protocol/ledger/block.ts';
import {
  decodeProven,
  decodeSetChanges,
  encodeProven,
  findProofFault,
  type ProvenHeader,
} from '../../../protocol/ledger/certificate.ts';
import type { SyncPeerRequest } from '../../../protocol/ledger/verbs.ts';
import type { ChainTip, PeerId } from '../chain.ts';
import { ConflictError, PeerFaultError, PeerUnavailableError } from '../errors.ts';
import type { SyncContext } from './context.ts';
import { handlePeerError, requestFromPeer } from './fetch.ts';

/**
 * Returns how many peers to poll. The count can exceed the number of active peers, because in a small sample one
 * malicious peer could hide the tip.
 */
export const countPeersToPoll = ({ peers, config }: SyncContext): number =>
  Math.max(config.maxSyncPeers, Math.ceil(peers.all.length / 3) + 1);

/**
 * Parses a peer's claim about its last block.
 * @throws PeerFaultError, WireError unless the block is final
 */
export type ChainTipParser<T extends ChainTip = ChainTip> = (bytes: Uint8Array, peer: PeerId) => T | Promise<T>;

/**
 * Finds the highest proven block among the peers. The result is certain if enough peers replied that at least one of
 * them is honest and up to date.
 * @throws ConflictError
 */
export const findSyncTarget = async (context: SyncContext, readTip: ChainTipParser, signal: AbortSignal) => {
  const { peers } = context;
  await peers.discoverSyncPeers();
  peers.rotateSyncPeers();
  const polledPeers = peers.selectOptimalPeers(countPeersToPoll(context));
  const requestTip = async (peer: PeerId) => {
    const tip = await requestProvenBlock(context, { peer, question: { want: 'head' }, read: readTip }, signal);
    // With a custom block format, a later poll may verify a lower tip for the same peer, so keep the maximum height.
    const previousHeight = context.format === undefined ? 0 : peers.headOf(peer);
    if (typeof tip === 'object') peers.noteRange(peer, { head: Math.max(previousHeight, tip.header.height) });
    return tip;
  };
  const replies = await Promise.all(polledPeers.map(requestTip));
  signal.throwIfAborted();
  const tips = replies.filter((reply) => reply !== undefined);
  const provenTips = [...new Set(tips.filter((tip) => tip !== 'none'))];
  for (const tip of provenTips) if (tip.proof !== undefined) checkForConflicts(context, tip, provenTips);
  const target = provenTips.reduce<ChainTip | undefined>(
    (best, tip) => (best === undefined || tip.header.height > best.header.height ? tip : best),
    undefined,
  );
  const isSoleValidator =
    (context.consensus !== undefined && context.sets.isSole) || context.isOnlyValidator?.() === true;
  // With fewer than a third of the peers faulty, replies from more than a third include an honest one.
  return { target, isCertain: isSoleValidator || (tips.length > 0 && tips.length * 3 > peers.all.length) };
};

/** Requests a proven block from a peer. Returns `none` if it has none, or undefined if its reply is unusable. */
export const requestProvenBlock = async <T extends ChainTip>(
  context: SyncContext,
  {
    peer,
    question: request,
    read: readTip,
  }: { readonly peer: PeerId; readonly question: SyncPeerRequest; readonly read: ChainTipParser<T> },
  signal: AbortSignal,
): Promise<T | 'none' | undefined> => {
  const { peers, clock, monitor } = context;
  const startedMs = clock.elapsed();
  peers.asked(peer);
  try {
    const tip = await readTip(await requestFromPeer(context, peer, request, signal), peer);
    const durationMs = clock.elapsed() - startedMs;
    peers.updateScore(peer, { bytes: 0, durationMs, isUseful: true });
    monitor.recordPeerLatency(durationMs, peer);
    return tip;
  } catch (error) {
    if (signal.aborted) return undefined;
    handlePeerError(context, peer, error);
    return error instanceof PeerUnavailableError && error.refused === 'unknown' ? 'none' : undefined;
  } finally {
    peers.release(peer);
  }
};

/**
 * Parses and verifies a peer's proof. Identical proofs are verified only once.
 * @throws PeerFaultError, WireError, ConflictError
 */
export const verifyProvenBlock = async (
  context: SyncContext,
  peer: PeerId,
  bytes: Uint8Array,
  signal: AbortSignal,
): Promise<ProvenHeader> => {
  try {
    return await verifyProof(context, peer, bytes, signal);
  } catch (error) {
    if (error instanceof PeerFaultError) await checkForConflictingSets(context, peer, signal);
    throw error;
  }
};

/**
 * Compares a peer's validator sets with the known ones before the peer is blamed for a proof. After recoveries on both
 * sides of a partition, each side's honest proofs look forged to the other.
 * @throws ConflictError
 */
const checkForConflictingSets = async (context: SyncContext, peer: PeerId, signal: AbortSignal): Promise<void> => {
  const { chain, sets } = context;
  for (let after = 0; after < sets.newest.number; ) {
    // A peer that does not show its sets is blamed for its proof.
    const changes = await requestFromPeer(context, peer, { want: 'sets', after }, signal).then(
      decodeSetChanges,
      () => [],
    );
    for (const change of changes) {
      const known = sets.findConflict(chain, change);
      if (known === undefined) continue;
      const height = Math.min(change.proven.header.height, known.proven.header.height);
      haltOnConflict(context, height, encodeProven(change.proven), encodeProven(known.proven));
    }
    if (changes.length === 0) return;
    after += changes.length;
  }
};

/** Decodes and verifies a proven header, after fetching from the peer any validator sets that this needs. */
const verifyProof = async (
  context: SyncContext,
  peer: PeerId,
  bytes: Uint8Array,
  signal: AbortSignal,
): Promise<ProvenHeader> => {
  const { chain, sets, blocks } = context;
  const cachedProof = sets.proved(bytes);
  if (cachedProof !== undefined) return cachedProof;
  const provenHeader = decodeProven(bytes);
  const { header, proof } = provenHeader;
  // If the peer's block is the highest locally proven block, reuse the local proof instead of verifying the peer's.
  if (blocks.proven !== undefined && equalBytes(blockHash(header), blockHash(blocks.proven.header)))
    return blocks.proven;
  const lastSetNumber = proof.kind === 'consecutive' ? proof.child.set : header.set;
  while (sets.newest.number < lastSetNumber) await fetchValidatorSets(context, peer, signal);
  const fault = findProofFault(chain, provenHeader, sets.lookup, sets.recoveryVoters);
  if (fault !== undefined) throw new PeerFaultError('bad_proof', `${fault} at height ${header.height}`);
  sets.noteProved(bytes, provenHeader);
  return provenHeader;
};

/** Fetches, verifies and stores the validator sets after the newest known one. Throws unless there is at least one. */
const fetchValidatorSets = async (context: SyncContext, peer: PeerId, signal: AbortSignal): Promise<void> => {
  const { chain, sets } = context;
  const newestSetNumber = sets.newest.number;
  const changes = decodeSetChanges(
    await requestFromPeer(context, peer, { want: 'sets', after: newestSetNumber }, signal),
  );
  for (const change of changes) {
    const fault = sets.learn(chain, change);
    if (fault !== undefined) throw new PeerFaultError('bad_proof', `${fault} for validator set ${change.set.number}`);
  }
  if (sets.newest.number === newestSetNumber)
    throw new PeerFaultError('bad_proof', `no proof for validator set ${newestSetNumber + 1}`);
};

/**
 * Checks a proven block for conflicts with the local chain and with other peers' blocks.
 * @throws ConflictError
 */
export const checkForConflicts = (
  context: SyncContext,
  provenTip: ChainTip,
  otherTips: readonly ChainTip[] = [],
): void => {
  const { height } = provenTip.header;
  const hash = blockHash(provenTip.header);
  const localHeader = context.blocks.knownHeaderAt(height);
  const finalTips = [...(localHeader === undefined ? [] : [{ header: localHeader }]), ...otherTips];
  const conflictingTip = finalTips.find(
    ({ header }) => header.height === height && !equalBytes(blockHash(header), hash),
  );
  if (conflictingTip !== undefined)
    haltOnConflict(context, height, encodeEvidence(provenTip), encodeEvidence(conflictingTip));
};

/** Encodes a block's header, with its proof if there is one, to be stored as evidence of a conflict. */
export const encodeEvidence = ({ header, proof }: ChainTip): Uint8Array =>
  proof === undefined ? encodeHeader(header) : encodeProven({ header, proof });

/** The store key for the proofs of two final blocks at one height. They identify the validators that signed both. */
export const conflictEvidenceKey = 'ledger.conflict';

/** Stores the evidence for two conflicting final blocks, and throws the `ConflictError` that halts the sync. */
export const haltOnConflict = (
  { store, log, onConflict }: SyncContext,
  height: number,
  evidence: Uint8Array,
  conflictingEvidence: Uint8Array,
): never => {
  store.put(conflictEvidenceKey, { height, one: evidence, other: conflictingEvidence });
  log.error('ledger_conflict', { height });
  const error = new ConflictError(height);
  onConflict?.(error);
  throw error;
};
