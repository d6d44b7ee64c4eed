/** The stored format of a singleton on a broker: its record, and the names of its key and its inbox. */
import { z } from 'zod';
import { decodeCbor } from '../../../bus/codec.ts';
import { type BucketEntry, escapeKeyPart } from '../bucket.ts';
import type { ActorAddress } from '../layout.ts';

/** The encoded outcomes of the latest inbox events (`runtime/durable/singleton/recentOutcomes.ts`). */
const outcomesSchema = z.object({ last: z.int(), sinceMs: z.number(), current: z.string(), earlier: z.string() });
export type RecentOutcomes = z.infer<typeof outcomesSchema>;

export interface SingletonRecord {
  /** The sequence number of the last inbox event that the entries reflect. */
  readonly handled: number;
  /** The inbox's timestamp of that event. Releases up to 0.6 omit this and the next field. */
  readonly handledMs?: number | undefined;
  /** How far the clock that set the timers in the entries was ahead of the server's clock. */
  readonly clockAheadMs?: number | undefined;
  /** Releases up to 0.11 omit this field. */
  readonly outcomes?: RecentOutcomes | undefined;
  readonly entries: Readonly<Record<string, Uint8Array>>;
}

const recordSchema = z.object({
  fence: z.int(),
  handled: z.int(),
  handledMs: z.number().optional(),
  clockAheadMs: z.number().optional(),
  outcomes: outcomesSchema.optional(),
  entries: z.record(z.string(), z.instanceof(Uint8Array)),
});

export const inboxStream = ({ cluster, name }: ActorAddress): string => `isochron-${cluster}-actor-${name}`;
export const stateKey = ({ name }: ActorAddress): string => `${escapeKeyPart(name)}.state`;
export const inboxSubject = ({ cluster, name }: ActorAddress): string => `iso.v1.${cluster}.actor.${name}`;

export const decodeSingleton = (entry: BucketEntry | undefined): SingletonRecord | undefined =>
  entry?.value && recordSchema.parse(decodeCbor(entry.value));

export const isDecodable = (entry: BucketEntry): boolean => {
  try {
    return decodeSingleton(entry) !== undefined;
  } catch {
    // The caller only needs to know that decoding failed, so the error is dropped.
    return false;
  }
};
