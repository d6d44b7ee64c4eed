/**
 * Revokes tokens and broadcasts the revocations.
 *
 * The record of a token is lost if its issuer stops or restarts. Revoking a device therefore also adds a cutoff for each
 * of its pseudonyms, which covers the tokens that no validator can list. The pseudonyms survive, because keys are stored
 * and copied to all validators. An unreachable validator may still have handed out keys that no other has received, so
 * the result is then reported as incomplete.
 */
import type { BusRequest } from '../../bus/bus.ts';
import { askVerb } from '../../bus/requester.ts';
import { fromHex } from '../../protocol/bytes.ts';
import { IsochronError } from '../../protocol/errors.ts';
import { gossipEntriesMax, type Revocation } from '../../protocol/messages.ts';
import { cutoffId, hasClusterPrefix, revocationsMax } from '../../protocol/tokens/mats.ts';
import type { VerbReply, VerbRequest } from '../../protocol/verbs.ts';
import { signMessage } from '../../protocol/wire.ts';
import { audit } from '../../runtime/observability/audit.ts';
import { clusterNow, currentEpoch, NotSynchronizedError } from '../facts.ts';
import { keyring } from '../identity/keyring.ts';
import type { NodeActorWorld } from '../world.ts';
import { nameOf, otherValidators, pollValidators, validTokens } from './issuedTokens.ts';
import { macOfDevice, peerTimeoutMs } from './keys.ts';
import { revocations } from './revocations.ts';

/** Checks whether any validator knows a valid token with this ID. */
const isValidToken = async (world: NodeActorWorld, matId: string): Promise<boolean> => {
  const cluster = { clusterId: world.identity.cluster, genesisMs: world.config.genesisMs };
  if (!hasClusterPrefix(cluster, fromHex(matId))) return false;
  const isKnown = () => validTokens(world).some((token) => token.matId === matId);
  if (isKnown()) return true;
  await pollValidators(world);
  return isKnown();
};

/** Revokes a token by ID, or all tokens of a device or pseudonym. Each known token is written to the audit log. */
export const revokeTokens = async (
  world: NodeActorWorld,
  request: BusRequest<VerbRequest<'mat.revoke'>>,
): Promise<VerbReply<'mat.revoke'>> => {
  const { matId, device, devicePseudonym } = request.payload;
  audit(world.log, request, { matId, device, devicePseudonym });
  if (matId === undefined) return revokeOwner(world, request);
  if (!revokeAll(world, [matId])) return { revoked: false, already: true };
  const revoked = await isValidToken(world, matId);
  return revoked ? { revoked } : { revoked, already: false };
};

/** @throws REVOCATION_INCOMPLETE after revoking everything that is known */
const revokeOwner = async (
  world: NodeActorWorld,
  request: BusRequest<VerbRequest<'mat.revoke'>>,
): Promise<VerbReply<'mat.revoke'>> => {
  const { device, devicePseudonym } = request.payload;
  const beforeMs = clusterNow(world);
  const mac = device && macOfDevice(world, device);
  const name = device && nameOf(world, device);
  const poll = await pollValidators(world, mac);
  const pseudonyms = new Set([...poll.pseudonyms, ...(mac === undefined ? [] : keyring.of(world).pseudonymsOf(mac))]);
  if (devicePseudonym !== undefined) pseudonyms.add(devicePseudonym);
  const tokens = validTokens(world);
  for (const token of tokens) if (name !== undefined && token.device === name) pseudonyms.add(token.devicePseudonym);
  const matIds = tokens.filter((token) => pseudonyms.has(token.devicePseudonym)).map(({ matId }) => matId);
  for (const matId of matIds) audit(world.log, request, { matId, device, devicePseudonym });
  const revoked = matIds.some((matId) => !revocations.of(world).known.has(matId));
  revokeAll(world, [...matIds, ...[...pseudonyms].map((pseudonym) => cutoffId(fromHex(pseudonym), beforeMs))]);

  const incomplete = (validators: readonly string[], reason: string): IsochronError => {
    const message = `the known tokens of ${device ?? devicePseudonym} are revoked, but others may still be valid, because ${validators.join(', ')} ${reason}; repeat the command later, or wait ${world.config.parameters.matTtlMs / 1_000} s for them to expire`;
    return new IsochronError('REVOCATION_INCOMPLETE', 409, message, { details: { validators, matIds } });
  };
  if (device !== undefined && poll.unreachable.length > 0) throw incomplete(poll.unreachable, 'did not reply');
  const restarted = poll.hasOlderValidator ? await findRecentlyStarted(world) : [];
  if (restarted.length > 0) throw incomplete(restarted, 'may have restarted and not all validators are upgraded');
  return { revoked, matIds };
};

/**
 * Returns the validators that may have lost the record of a valid token. This matters while any validator runs version
 * 0.5 or earlier, because it rejects tokens only by their ID.
 */
const findRecentlyStarted = async (world: NodeActorWorld): Promise<readonly string[]> => {
  const { bus, clock, config, identity } = world;
  const uptimeOf = async (name: string): Promise<number> => {
    if (name === identity.name) return clock.elapsed() - config.startedAtMs;
    return (await askVerb(bus, name, 'health.get', {}, { timeoutMs: peerTimeoutMs(world) })).uptimeMs;
  };
  const names = [identity.name, ...otherValidators(world)];
  const uptimes = await Promise.allSettled(names.map(uptimeOf));
  return names.filter((_, at) => {
    const uptime = uptimes[at];
    return uptime?.status !== 'fulfilled' || uptime.value <= config.parameters.matTtlMs;
  });
};

/**
 * Revokes tokens, and returns whether any of them was not already revoked. A token ID does not reveal its epoch, so the
 * revocation is retained for the latest epoch that could currently be accepted.
 * @throws NotSynchronizedError, REVOCATIONS_FULL, StoreError
 */
const revokeAll = (world: NodeActorWorld, matIds: readonly string[]): boolean => {
  const epoch = currentEpoch(world);
  if (epoch === undefined) throw new NotSynchronizedError();
  const stored = revocations.of(world);
  const fresh = matIds.filter((matId) => !stored.known.has(matId));
  if (fresh.length > 0 && stored.known.size + fresh.length > revocationsMax) {
    const message = `the limit of ${revocationsMax} revocations has been reached; retry after older revocations expire`;
    throw new IsochronError('REVOCATIONS_FULL', 507, message, { details: { limit: revocationsMax } });
  }
  const until = epoch + world.config.parameters.epochTolerance;
  const revoked = matIds.map((matId) => ({ matId: fromHex(matId), epoch: until }));
  stored.merge(revoked, epoch);
  stored.save();
  for (const bytes of encodeRevocationMessages(world, revoked, epoch)) world.bus.say('gossip.revoked', bytes);
  return fresh.length > 0;
};

/** Returns the fields that every gossip message has in common. */
export const gossipHeader = (world: NodeActorWorld, epoch: number) =>
  ({ from: world.identity.mac, version: revocations.of(world).known.version, epoch }) as const;

/** Encodes revocations as signed gossip messages. */
export const encodeRevocationMessages = (
  world: NodeActorWorld,
  revocations: readonly Revocation[],
  epoch: number,
): readonly Uint8Array[] => {
  const count = Math.ceil(revocations.length / gossipEntriesMax);
  return Array.from({ length: count }, (_, at) => {
    const part = revocations.slice(at * gossipEntriesMax, (at + 1) * gossipEntriesMax);
    const gossip = {
      ...gossipHeader(world, epoch),
      type: 'gossip',
      revocations: part,
      matCount: validTokens(world).length,
    } as const;
    return signMessage(gossip, world.identity.cluster, world.identity.sign);
  });
};
