/** One stream on the in-memory broker, for tests that stage a race step by step. */
import { vi } from 'vitest';
import { utf8 } from '../../../protocol/bytes.ts';
import type { MessageHeaders, StreamConfig } from '../../../storage/broker.ts';
import { type MemoryNetwork, onMemoryBroker } from './brokerScenario.ts';

const createStagedStream = async (network: MemoryNetwork, config: Partial<StreamConfig>) => {
  const { server } = network;
  const broker = network.connect();
  await broker.createStream({ name: 'test', subject: 'test.>', allowsProvenReads: true, ...config });
  const stream = broker.stream('test');
  const log = server.log('test');
  const responder = vi.spyOn(server, 'responder');
  return {
    ...network,
    ...{ broker, stream, log },
    /** Stores a message at once, as if another process had written it, and returns its sequence number. */
    put: (subject: string, text: string, headers?: MessageHeaders): number =>
      log.append({ subject, data: utf8(text), headers }),
    /** Makes a replica that stops at the present state answer this many of the next reads. */
    lagFor: (reads: number): void => {
      const replica = log.snapshot();
      for (let read = 0; read < reads; read++) responder.mockReturnValueOnce(replica);
    },
  };
};

export type StagedStream = Awaited<ReturnType<typeof createStagedStream>>;

/** Runs a test body on the stream `test`, which by default keeps one message for each subject below `test.`. */
export const onStagedStream = (
  body: (staged: StagedStream) => Promise<void>,
  config: Partial<StreamConfig> = { maxPerSubject: 1 },
): Promise<void> => onMemoryBroker(1, async (network) => body(await createStagedStream(network, config)));
