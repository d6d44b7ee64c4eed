/** Runs a test body on an in-memory broker while virtual time advances. */
import { memoryNetwork } from './memoryBroker.ts';

export type MemoryNetwork = ReturnType<typeof memoryNetwork>;

/** By this time after a change, every shard has checkpointed it. */
export const checkpointedMs = 11_000;

export const onMemoryBroker = (
  shardCount: number | undefined,
  body: (network: MemoryNetwork) => Promise<void>,
): Promise<void> => {
  const network = memoryNetwork();
  network.server.shardCount = shardCount;
  return network.settled(body(network), 3_600_000);
};

export const numberedTokens = (count: number, prefix = 'k'): readonly string[] =>
  Array.from({ length: count }, (_, number) => prefix + number);

/** Collects the subjects of the messages that are published from now on, including appends. */
export const recordPublished = ({ server }: Pick<MemoryNetwork, 'server'>, filter: string): readonly string[] => {
  const subjects: string[] = [];
  server.subscribe({ filter, connection: { link: 'majority' }, deliver: ({ subject }) => void subjects.push(subject) });
  return subjects;
};
