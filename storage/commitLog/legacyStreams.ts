/**
 * Recognises the stored layout with one stream per shard, which only `migration.ts` reads. Releases 0.3 and 0.4 always
 * wrote it. Releases up to 0.10 kept it, and also used it for new definitions on a cluster of nats-server 2.9.
 */
import type { Broker } from '../broker.ts';

export interface LegacyStream {
  readonly name: string;
  /**
   * Whether the stream holds records, history segments (`past`) or dead letters (`letter`). A singleton still has such
   * a stream of dead letters.
   */
  readonly kind: 'record' | 'past' | 'letter';
  /** The qualified name of the definition. */
  readonly actor: string;
  /** The shard number, or NaN for a stream of dead letters or history. */
  readonly shard: number;
}

/** Returns undefined unless the name is that of one of this cluster's streams in that layout. */
export const parseLegacyStream = (cluster: string, name: string): LegacyStream | undefined => {
  const prefix = `isochron-${cluster}-`;
  // After the prefix, the name is `past-<actor>`, `keyed-<actor>-<shard>` or `keyed-<actor>-letters`.
  const pattern = /^(?:past-(\S+)|keyed-(\S+)-(\d+|letters))$/;
  const [, historyActorName, actor, part] = (name.startsWith(prefix) && pattern.exec(name.slice(prefix.length))) || [];
  if (historyActorName !== undefined) return { name, kind: 'past', actor: historyActorName, shard: Number.NaN };
  if (actor === undefined) return undefined;
  return { name, kind: part === 'letters' ? 'letter' : 'record', actor, shard: Number(part) };
};

export const listLegacyStreams = async (broker: Broker, cluster: string): Promise<readonly LegacyStream[]> =>
  (await broker.streamNames()).flatMap((name) => parseLegacyStream(cluster, name) ?? []);
