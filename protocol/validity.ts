/**
 * The rule for checking the validity period of a membership or a certificate on a machine that may not know the time.
 *
 * A node needs both documents before it can obtain the time, so an unsynchronised node waives the check for "not yet
 * valid". It still checks expiry. A document's start date is evidence for that one check only, and sets no clock.
 *
 * A certificate that is valid by the system clock needs no other check. Cluster time never goes back, so after one wrong
 * date it would reject every certificate, including that of the server through which a correction must arrive.
 *
 * A rebuild discards the time of the lost cluster, which may have been years ahead. An unsynchronised node therefore
 * checks the membership of a newer rebuild as a new node would, and checks its expiry once it is synchronised.
 */

export interface KnownTime {
  /** The current time in Unix ms. If `isSynchronized` is false, it is only a lower bound. */
  readonly atMs: number;
  readonly isSynchronized: boolean;
}

/** The time of a machine that has never been synchronised. */
export const unknownTime: KnownTime = { atMs: 0, isSynchronized: false };

/**
 * Returns the time at which to check a document that is valid from `validFromMs`.
 * @param isNewerRebuild whether the document comes from a rebuild that has ended the cluster of the known time
 */
export const validationTimeMs = (
  { atMs, isSynchronized }: KnownTime,
  validFromMs: number,
  isNewerRebuild = false,
): number => {
  if (isSynchronized) return atMs;
  return isNewerRebuild ? validFromMs : Math.max(atMs, validFromMs);
};
