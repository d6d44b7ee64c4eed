/** When a membership and its administrator's authorisation expire, and from when operators are warned about it. */
import type { Snapshot } from './types.ts';

const nsPerMs = 1_000_000n;
/** A renewal needs the offline system key, so operators get a month to fetch it. */
const expiryWarningMs = 30 * 86_400_000;

export const authorisationExpiryMs = ({ adminProof }: Pick<Snapshot, 'adminProof'>): number =>
  Number(adminProof.validToNs / nsPerMs);

export const isRenewalDue = (expiresAtMs: number, nowMs: number): boolean => expiresAtMs - nowMs < expiryWarningMs;

/** Describes an authorisation that has expired or will expire soon. Returns undefined for any other. */
export const describeDueRenewal = (snapshot: Pick<Snapshot, 'adminProof'>, nowMs: number): string | undefined => {
  const expiresAtMs = authorisationExpiryMs(snapshot);
  if (!isRenewalDue(expiresAtMs, nowMs)) return undefined;
  const date = new Date(expiresAtMs).toISOString().slice(0, 10);
  return expiresAtMs < nowMs
    ? `administrator authorisation expired on ${date}, so no member can be added or revoked`
    : `administrator authorisation expires on ${date}, after which no member can be added or revoked`;
};
