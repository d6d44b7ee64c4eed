/**
 * Publishes atomic batches (NATS ADR-50), which a single server flushes once instead of once for each message.
 *
 * A stream gets the setting `allow_atomic` only before its first batch. The update can fail on a full disk, which must
 * not prevent a start, and a server before 2.12 cannot use such a stream.
 */
import {
  JetStreamApiError,
  type JetStreamClient,
  type JetStreamManager,
  type PubAck,
  PubHeaders,
} from '@nats-io/jetstream';
import { type NatsConnection, nuid } from 'nats';
import type { Clock } from '../../timing/clock.ts';
import { BrokerError, type Replacement } from '../broker.ts';
import { throwAppendError } from './brokerErrors.ts';
import { isWriteConflict } from './jetStream.ts';
import { toNatsHeaders } from './messages.ts';

/** Versions 2.12 to 2.14 accept batches too, but flush each of their messages. */
export const batchVersionMin = '2.15.1';
const batchSettings = { allow_atomic: true };
/** After a refusal, a stream gets single writes for this long. */
const refusalBackoffMs = 60_000;

/**
 * A server that runs out of space partway through a commit keeps its staged copy of the batch until it restarts, or until
 * batches are disabled for the stream (see the file stream.go of nats-server).
 */
export const discardStagedBatches = async ({ streams }: JetStreamManager, stream: string): Promise<void> => {
  const { config } = await streams.info(stream);
  if (!config.allow_atomic) return;
  for (const settings of [{ allow_atomic: false }, batchSettings])
    await streams.update(stream, { ...config, ...settings });
};

interface AtomicBatchesOptions {
  readonly connection: NatsConnection;
  readonly clock: Clock;
  readonly js: JetStreamClient;
  readonly manager: Promise<JetStreamManager>;
}

export class AtomicBatches {
  readonly #options: AtomicBatchesOptions;
  readonly #enabledStreams = new Set<string>();
  readonly #retryAtMsByStream = new Map<string, number>();

  constructor(options: AtomicBatchesOptions) {
    this.#options = options;
  }

  /** See `Stream.replaceAll`. */
  async publish(stream: string, replacements: readonly Replacement[]): Promise<number | undefined> {
    const { clock } = this.#options;
    if (clock.elapsed() < (this.#retryAtMsByStream.get(stream) ?? 0)) return undefined;
    let isSent = false;
    try {
      await this.#enable(stream);
      isSent = true;
      return await this.#send(replacements);
    } catch (error) {
      if (isSent && (!(error instanceof JetStreamApiError) || isWriteConflict(error))) throwAppendError(error);
      // The single writes that follow report any cause that is not specific to batches, such as a full store.
      this.#enabledStreams.delete(stream);
      this.#retryAtMsByStream.set(stream, clock.elapsed() + refusalBackoffMs);
      return undefined;
    }
  }

  async #enable(stream: string): Promise<void> {
    if (this.#enabledStreams.has(stream)) return;
    const { streams } = await this.#options.manager;
    const { config } = await streams.info(stream);
    if (!config.allow_atomic) await streams.update(stream, { ...config, ...batchSettings });
    this.#enabledStreams.add(stream);
  }

  /** Only the last message needs a reply, because the server refuses the commit if an earlier message is missing. */
  async #send(replacements: readonly Replacement[]): Promise<number> {
    const { connection, js } = this.#options;
    const batchId = nuid.next();
    let ack: (PubAck & { readonly count?: number }) | undefined;
    for (const [index, { subject, data, headers: ownHeaders, lastSubjectSeq }] of replacements.entries()) {
      const isCommit = index === replacements.length - 1;
      const headers = toNatsHeaders({
        ...ownHeaders,
        [PubHeaders.ExpectedLastSubjectSequenceHdr]: String(lastSubjectSeq),
        'Nats-Batch-Id': batchId,
        'Nats-Batch-Sequence': String(index + 1),
        ...(isCommit && { 'Nats-Batch-Commit': '1' }),
      });
      if (isCommit) ack = await js.publish(subject, data, { headers });
      else connection.publish(subject, data, { headers });
    }
    // After a reconnect, an older server may have taken the messages for single writes.
    if (ack?.count !== replacements.length)
      throw new BrokerError('unavailable', 'the server acknowledged only part of an atomic batch');
    return ack.seq - ack.count + 1;
  }
}
