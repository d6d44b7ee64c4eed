/**
 * An in-memory index of the valid admission tokens (`mat`) that validators have issued, shared by the actors of a node.
 * A validator adds its own tokens, and polls the others for theirs. Operators list and revoke them. A token names its
 * device only by a pseudonym, which changes in every epoch, so the index adds the device's name where it is known.
 *
 * Validators fetch the tokens without their signatures. If each pushed its full tokens to the others, every validator
 * would hold credentials that admit a device. Polling also needs no new radio message. Trade-off: the others
 * learn of a token up to `gossipIntervalMs` late, and the record is lost if the issuer dies before that. `mat list`
 * therefore polls all validators first, and revocation does not rely on this index alone (`revoke.ts`).
 */

import { askVerb } from '../../bus/askVerb.ts';
import { fromHex, toHex } from '../../protocol/bytes.ts';
import { type IssuedToken, tokensPerReplyMax } from '../../protocol/tokens/verbs.ts';
import type { VerbReply, VerbRequest } from '../../protocol/verbs.ts';
import { memo } from '../../runtime/world/memory.ts';
import type { Clock } from '../../timing/clock.ts';
import { clusterNow, currentEpoch, membersFact, NotSynchronizedError } from '../facts.ts';
import { type KeyringWorld, keyring } from '../identity/keyring.ts';
import type { NodeActorWorld } from '../world.ts';
import { peerTimeoutMs } from './keys.ts';
import { revocations } from './revocations.ts';

/** Maximum number of tokens in the index. Only a faulty validator can sign this many within a token's lifetime. */
const tokensMax = 100_000;
/** Maximum number of reply pages read from one validator at a time. */
const pagesMax = tokensMax / tokensPerReplyMax;

interface TokenEntry {
  readonly token: IssuedToken;
  /** A sequence number, so that other validators can ask for new entries only. */
  readonly sequence: number;
}

/** The epoch and time against which tokens are validated. */
interface ValidationTime {
  readonly epoch: number;
  readonly epochTolerance: number;
  /** Cluster time in Unix ms. */
  readonly nowMs: number;
}

/** Extra epoch tolerance for retaining tokens in the index, because validators can be one epoch apart. */
const extraRetentionEpochs = 1;

const isValid = ({ epoch, issuedAtMs, ttlMs }: IssuedToken, now: ValidationTime): boolean =>
  now.nowMs <= issuedAtMs + ttlMs && Math.abs(epoch - now.epoch) <= now.epochTolerance;

const isRetained = (token: IssuedToken, now: ValidationTime): boolean =>
  isValid(token, { ...now, epochTolerance: now.epochTolerance + extraRetentionEpochs });

/** Pseudonyms in hex, and devices by the names under which their tokens are listed. */
interface TokenOwners {
  readonly pseudonyms?: readonly string[];
  readonly devices?: readonly string[];
}

const ownerKeys = ({ pseudonyms = [], devices = [] }: TokenOwners): readonly string[] => [
  ...pseudonyms,
  ...devices.map((device) => `device ${device}`),
];

class IssuedTokens {
  readonly #entries = new Map<string, TokenEntry>();
  /** The entries by ascending sequence number. It also holds replaced entries, until `dropExpired` runs. */
  #log: TokenEntry[] = [];
  /** The entries by pseudonym and by device. */
  readonly #entriesByOwner = new Map<string, TokenEntry[]>();
  #lastSequence: number;
  /** The sequence number up to which each validator's tokens have been fetched. */
  readonly peerCursors = new Map<string, number>();
  /** Whether this validator has issued tokens that it has not announced yet. */
  hasNewTokens = false;

  /**
   * @param firstSequence a sequence number above those of any earlier process, so that peers do not miss new entries
   */
  constructor(firstSequence: number) {
    this.#lastSequence = firstSequence;
  }

  /** The sequence number of the latest entry. */
  get lastSequence(): number {
    return this.#lastSequence;
  }

  /** Adds a token, or fills in the device of a known token. */
  add(token: IssuedToken, now: ValidationTime): void {
    const existingToken = this.#entries.get(token.matId)?.token;
    if (existingToken !== undefined && (existingToken.device !== undefined || token.device === undefined)) return;
    if (!isRetained(token, now) || (existingToken === undefined && this.#entries.size >= tokensMax)) return;
    this.#lastSequence += 1;
    const entry = { token, sequence: this.#lastSequence };
    this.#entries.set(token.matId, entry);
    this.#index(entry);
  }

  #index(entry: TokenEntry): void {
    const { device, devicePseudonym } = entry.token;
    this.#log.push(entry);
    for (const owner of ownerKeys({ pseudonyms: [devicePseudonym], devices: device === undefined ? [] : [device] }))
      if (this.#entriesByOwner.get(owner)?.push(entry) === undefined) this.#entriesByOwner.set(owner, [entry]);
  }

  #isCurrent(entry: TokenEntry): boolean {
    return this.#entries.get(entry.token.matId) === entry;
  }

  /** The number of tokens, including those that have expired since the epoch began. */
  get size(): number {
    return this.#entries.size;
  }

  hasValid(matId: string, now: ValidationTime): boolean {
    const entry = this.#entries.get(matId);
    return entry !== undefined && isValid(entry.token, now);
  }

  /** Returns up to `countMax` valid tokens after a sequence number, oldest entry first. */
  listValid(now: ValidationTime, afterSequence: number, countMax: number): readonly TokenEntry[] {
    let low = 0;
    let high = this.#log.length;
    while (low < high) {
      const middle = (low + high) >>> 1;
      if ((this.#log[middle]?.sequence ?? 0) <= afterSequence) low = middle + 1;
      else high = middle;
    }
    const entries: TokenEntry[] = [];
    for (let entry = this.#log[low]; entry !== undefined && entries.length < countMax; entry = this.#log[++low])
      if (this.#isCurrent(entry) && isValid(entry.token, now)) entries.push(entry);
    return entries;
  }

  /** Returns the valid tokens of any of these owners, oldest entry first. */
  listValidOf(owners: TokenOwners, now: ValidationTime): readonly TokenEntry[] {
    const entries = new Set(ownerKeys(owners).flatMap((owner) => this.#entriesByOwner.get(owner) ?? []));
    return [...entries]
      .filter((entry) => this.#isCurrent(entry) && isValid(entry.token, now))
      .sort((a, b) => a.sequence - b.sequence);
  }

  dropExpired(now: ValidationTime): void {
    for (const [matId, { token }] of this.#entries) if (!isRetained(token, now)) this.#entries.delete(matId);
    if (this.#entries.size === this.#log.length) return;
    const remainingEntries = this.#log.filter((entry) => this.#isCurrent(entry));
    this.#log = [];
    this.#entriesByOwner.clear();
    for (const entry of remainingEntries) this.#index(entry);
  }
}

const issuedTokens = memo(
  'mat.issued',
  ({ clock }: { readonly clock: Clock }) => new IssuedTokens(Math.floor(clock.now())),
);

type TokenWorld = Pick<NodeActorWorld, 'clock' | 'config' | 'facts' | 'memory' | 'store'>;

/** @throws NotSynchronizedError */
const currentTokenTime = (world: TokenWorld): ValidationTime => {
  const epoch = currentEpoch(world);
  if (epoch === undefined) throw new NotSynchronizedError();
  return { epoch, epochTolerance: world.config.parameters.epochTolerance, nowMs: clusterNow(world) };
};

/**
 * Returns the name of a device, or its MAC if it is not a member.
 * @param mac in hex
 */
export const deviceName = ({ facts }: TokenWorld, mac: string): string =>
  facts.get(membersFact)?.byMac(mac)?.name ?? mac;

/** Records a token that this validator has just issued, and returns it with its device if that is known. */
export const recordIssuedToken = (world: KeyringWorld & TokenWorld, token: IssuedToken): IssuedToken => {
  issuedTokens.of(world).hasNewTokens = true;
  return recordToken(world, token);
};

/** Checks whether this validator has issued tokens since the last call. */
export const consumeNewTokensFlag = (world: TokenWorld): boolean => {
  const tokenIndex = issuedTokens.of(world);
  const { hasNewTokens: hadNewTokens } = tokenIndex;
  tokenIndex.hasNewTokens = false;
  return hadNewTokens;
};

/** Records a token from any validator, and returns it with its device if that is known. */
export const recordToken = (world: KeyringWorld & TokenWorld, token: IssuedToken): IssuedToken => {
  const mac = keyring.of(world).find(token.epoch, token.devicePseudonym)?.deviceMac;
  const device = token.device ?? (mac && deviceName(world, toHex(mac)));
  const tokenWithDevice = device === undefined ? token : { ...token, device };
  issuedTokens.of(world).add(tokenWithDevice, currentTokenTime(world));
  return tokenWithDevice;
};

export const dropExpiredTokens = (world: TokenWorld): void => {
  if (currentEpoch(world) !== undefined) issuedTokens.of(world).dropExpired(currentTokenTime(world));
};

export const validTokensOf = (world: TokenWorld, owners: TokenOwners): readonly IssuedToken[] =>
  issuedTokens
    .of(world)
    .listValidOf(owners, currentTokenTime(world))
    .map(({ token }) => token);

export const isKnownValidToken = (world: TokenWorld, matId: string): boolean =>
  issuedTokens.of(world).hasValid(matId, currentTokenTime(world));

export const countIndexedTokens = (world: TokenWorld): number => issuedTokens.of(world).size;

// ── Tokens of all validators ──

/** Fetches a validator's new tokens, and returns the pseudonyms in its reply. */
export const fetchTokensFrom = async (world: NodeActorWorld, name: string, deviceMac?: string) => {
  const { peerCursors } = issuedTokens.of(world);
  const options = { timeoutMs: peerTimeoutMs(world) };
  for (let pageCount = 1; ; pageCount++) {
    const reply = await askVerb(
      world.bus,
      name,
      'mat.list',
      { after: peerCursors.get(name) ?? 0, pseudonymsOf: deviceMac },
      options,
    );
    for (const { revoked: _, ...token } of reply.tokens) recordToken(world, token);
    peerCursors.set(name, reply.last);
    if (!reply.more || pageCount === pagesMax) return reply.pseudonyms;
  }
};

/** Fetches the new tokens of all other validators, and the pseudonyms that they know for a device's MAC. */
export const pollValidators = async (world: NodeActorWorld, deviceMac?: string) => {
  const names = otherValidators(world);
  const outcomes = await Promise.allSettled(names.map((name) => fetchTokensFrom(world, name, deviceMac)));
  return {
    pseudonyms: outcomes.flatMap((outcome) => (outcome.status === 'fulfilled' ? outcome.value : [])),
    unreachable: names.filter((_, index) => outcomes[index]?.status === 'rejected'),
  };
};

export const otherValidators = ({ facts, identity }: NodeActorWorld): readonly string[] =>
  (facts.get(membersFact)?.validators ?? []).map(({ name }) => name).filter((name) => name !== identity.name);

/** Lists the valid tokens after a sequence number. With `fresh`, it first polls the other validators. */
export const listTokens = async (
  world: NodeActorWorld,
  { after: afterSequence = 0, fresh: shouldPollPeers = false, pseudonymsOf: deviceMac }: VerbRequest<'mat.list'>,
): Promise<VerbReply<'mat.list'>> => {
  const unreachable = shouldPollPeers ? (await pollValidators(world)).unreachable : [];
  const tokenIndex = issuedTokens.of(world);
  // If the cursor is beyond the last entry, it came from an earlier process whose clock was ahead, so start from the
  // beginning.
  const cursor = afterSequence > tokenIndex.lastSequence ? 0 : afterSequence;
  const newEntries = tokenIndex.listValid(currentTokenTime(world), cursor, tokensPerReplyMax + 1);
  const page = newEntries.slice(0, tokensPerReplyMax);
  const { inMemory: knownRevocations } = revocations.of(world);
  const isRevoked = ({ devicePseudonym, issuedAtMs, matId }: IssuedToken): boolean =>
    knownRevocations.covers({ devicePseudonym: fromHex(devicePseudonym), issuedAtMs, matId: fromHex(matId) });
  return {
    tokens: page.map(({ token }) => ({ ...token, revoked: isRevoked(token) })),
    last: page.at(-1)?.sequence ?? cursor,
    more: newEntries.length > page.length,
    pseudonyms: deviceMac === undefined ? [] : [...keyring.of(world).listPseudonyms(deviceMac)],
    ...(unreachable.length > 0 && { unreachable }),
  };
};
