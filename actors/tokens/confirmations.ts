/**
 * Tracks how long this validator may have been missing token revocations: the time since its list last matched those of
 * enough validators to make a majority with it. Offline verifiers add this time to the age of their state.
 */
import { memo } from '../../runtime/world/memory.ts';
import { pollUntil } from '../../timing/waiting.ts';
import type { NodeActorWorld } from '../world.ts';
import { otherValidators } from './issuedTokens.ts';

interface Match {
  readonly atMs: number;
  /** The same moment on the wall clock, which unlike the monotonic clock advances while the machine is suspended. */
  readonly atWallMs: number;
}

const confirmations = memo('gossip.confirmations', () => ({
  matches: new Map<string, Match>(),
  lastRequestMs: Number.NEGATIVE_INFINITY,
}));

/** Records that a validator's digest has just matched the local revocations. */
export const recordMatch = (world: NodeActorWorld, validator: string): void =>
  void confirmations.of(world).matches.set(validator, { atMs: world.clock.elapsed(), atWallMs: world.clock.now() });

/** Returns the time since a majority confirmed the local revocations, or infinity if none has since the start. */
export const unconfirmedMs = (world: NodeActorWorld): number => {
  const { clock } = world;
  const peers = otherValidators(world);
  const agesMs = peers.map((name) => {
    const match = confirmations.of(world).matches.get(name);
    return match ? Math.max(clock.elapsed() - match.atMs, clock.now() - match.atWallMs) : Number.POSITIVE_INFINITY;
  });
  const neededPeers = Math.floor((peers.length + 1) / 2);
  return [0, ...agesMs].sort((a, b) => a - b)[neededPeers] ?? 0;
};

/** Minimum interval between the extra comparisons that verifiers cause, however many verifiers there are. */
const requestIntervalMs = 25;
/** The wait for a majority. It ends before a caller repeats its request with another validator. */
const confirmationPolling = { intervalMs: 5, timeoutMs: 150 };

/**
 * Compares the revocations with the other validators now, unless that was done within `withinMs`. An idle cluster
 * gossips only every few seconds, which is too rarely for a verifier with a short `maxAgeMs`.
 */
export const confirmRevocations = async (
  world: NodeActorWorld,
  withinMs: number,
  sendDigest: (to: string) => void,
): Promise<void> => {
  if (unconfirmedMs(world) <= withinMs) return;
  const state = confirmations.of(world);
  if (world.clock.elapsed() - state.lastRequestMs >= requestIntervalMs) {
    state.lastRequestMs = world.clock.elapsed();
    for (const name of otherValidators(world)) sendDigest(name);
  }
  // A comparison that another verifier has just caused counts too.
  const startMs = state.lastRequestMs;
  const isConfirmed = (): boolean => unconfirmedMs(world) <= withinMs + world.clock.elapsed() - startMs;
  await pollUntil(world.clock, isConfirmed, confirmationPolling);
};
