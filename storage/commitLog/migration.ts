/**
 * Moves the stored actors of one definition (a named kind of actor) from the layout with one stream per shard
 * (`legacyStreams.ts`) to the commit log. Every step can be repeated, so a migration that was killed continues when it
 * is run again. The registry is a key that records each definition's layout.
 *
 * 1. The registry says `migrating`, so this version refuses to open the definition.
 * 2. The old streams stop listening on their subjects and the log stream takes an overlapping subject (the guard), so
 *   no release can write to them or recreate them.
 * 3. Every message is copied, and then compared with its copy.
 * 4. The registry says `shards-<count>`, and the old streams are deleted.
 *
 * An old stream's `kind` tells whether it holds actor states (`record`), history segments (`past`) or dead letters
 * (`letter`). Its `actor` field is the name of the definition.
 */

import { compareBytes } from '../../protocol/bytes.ts';
import { IsochronError } from '../../protocol/errors.ts';
import type { Clock } from '../../timing/clock.ts';
import { deadLetterLimits } from '../actorStorage.ts';
import { type Broker, isBrokerFailure, type StoredMessage, type Stream, type StreamState } from '../broker.ts';
import { createDeadLetterStream } from '../distributed/deadLetterLog.ts';
import { waitForLeaderStepDown } from '../distributed/deposedLeader.ts';
import {
  type ActorAddress,
  dueHeader,
  hashSlotCount,
  namespaceOf,
  shardNumbersOf,
  withoutNamespace,
} from '../distributed/layout.ts';
import { currentState } from '../distributed/provenRead.ts';
import { inParallel, readInPages } from '../distributed/readAll.ts';
import { withCopyHeaders } from '../distributed/space/secureErasure.ts';
import { Watermarks } from '../distributed/watermarks.ts';
import { retry } from '../retry.ts';
import { splitKeepingTokenIntact } from '../tokens.ts';
import { type LegacyStream, listLegacyStreams, parseLegacyStream } from './legacyStreams.ts';
import { describeDeadLetterStream, historyOf, shardNames, shardStreamConfigs, tokenFromSubject } from './names.ts';
import { checkServerVersion, LayoutRegistry, readyState, registeredStates } from './registry.ts';
import { createStreams } from './streams.ts';

export interface MigrationOptions {
  readonly broker: Broker;
  readonly address: ActorAddress;
  readonly clock: Clock;
}

/** The numbers of records, history segments and dead letters that were copied and verified. */
export type MigratedCounts = Record<LegacyStream['kind'], number>;

/** This header of a copied message holds the original's sequence number, so that a repeated migration can skip it. */
const sourceHeader = 'Isochron-Source';
const targetLocationByKind = { past: historyOf, letter: describeDeadLetterStream };
const concurrentCopies = 32;
/** How long each step is retried. Electing a stream leader takes less time. */
const stepTimeoutMs = 30_000;

/** Runs a repeatable step, and retries it while the server is unavailable. */
export const retryStep = <T>(clock: Clock, run: () => Promise<T>): Promise<T> =>
  retry(run, {
    clock,
    withinMs: stepTimeoutMs,
    isTransient: (error) => isBrokerFailure(error, 'timeout', 'unavailable'),
  });

/**
 * Returns the qualified names of the definitions that still have to be migrated, or whose migration has not finished.
 * @param chosenName a name without a namespace, which is migrated even if it has only a singleton's dead letters
 */
export const findUnmigrated = async (
  broker: Broker,
  cluster: string,
  chosenName?: string,
): Promise<readonly string[]> => {
  const [streams, states] = await Promise.all([listLegacyStreams(broker, cluster), registeredStates(broker, cluster)]);
  const names = streams
    .filter(({ kind, actor }) => kind !== 'letter' || states.has(actor) || withoutNamespace(actor) === chosenName)
    .map(({ actor }) => actor);
  const unfinished = [...states].filter(([, state]) => state === 'migrating').map(([name]) => name);
  return [...new Set([...names, ...unfinished])].sort();
};

/**
 * Migrates one definition, which no process may be running.
 * @param shardCount the default is that of the old layout, so that as many processes as before have work
 * @throws StorageLostError, LayoutUnavailableError, BrokerError
 */
export const migrate = async (
  options: MigrationOptions,
  shardCount = options.broker.shardCount ?? hashSlotCount,
): Promise<MigratedCounts> => {
  const { broker, address, clock } = options;
  const registry = new LayoutRegistry(broker, address, clock);
  const watermarks = new Watermarks(options);
  const step = <T>(run: () => Promise<T>): Promise<T> => retryStep(clock, run);
  const listOwnStreams = async () =>
    (await listLegacyStreams(broker, address.cluster)).filter(({ actor }) => actor === address.name);
  const counts = { record: 0, past: 0, letter: 0 };
  try {
    checkServerVersion(broker, address.name);
    if ((await step(() => registry.state())) === undefined)
      await step(async () => prepareNewStreams(options, await listOwnStreams()));
    if ((await step(() => registry.replaceState(undefined, 'migrating'))) === 'migrating') {
      await step(async () => Promise.all((await listOwnStreams()).map((stream) => makeReadOnly(options, stream))));
      await step(() => registry.addGuard());
      const streams = await step(listOwnStreams);
      for (const stream of await Promise.all(
        streams.map((oldStream) => step(() => readFinalState(options, oldStream))),
      ))
        counts[stream.kind] += await step(() => copyStream(options, stream));
      await step(() => setInitialWatermarks(options, watermarks, shardCount));
      await step(() => registry.replaceState('migrating', readyState(shardCount)));
    }
    // Called only for its check: it throws if a later release has written an unknown registry state.
    await step(() => registry.storedShardCount());
    await step(() => registry.restoreGuards());
    await step(() => watermarks.refresh());
    await step(() => watermarks.reset(watermarks.sources.filter((name) => parseLegacyStream(address.cluster, name))));
    await inParallel(await step(listOwnStreams), concurrentCopies, ({ name }) => step(() => broker.deleteStream(name)));
    return counts;
  } finally {
    await watermarks.close();
  }
};

/** Checks for lost data and creates the new streams. This runs first, so that a failure leaves the old layout usable. */
const prepareNewStreams = async (options: MigrationOptions, streams: readonly LegacyStream[]): Promise<void> => {
  const { broker, address } = options;
  const [existingDataLoss] = await new Watermarks(options).findLosses();
  const loss = existingDataLoss ?? (await createStreams(options, shardStreamConfigs(address)));
  if (loss !== undefined) throw loss;
  if (streams.some(({ kind }) => kind === 'past')) await broker.createStream(historyOf(address).config);
  const letters = streams.find(({ kind }) => kind === 'letter');
  if (letters === undefined) return;
  const { config } = describeDeadLetterStream(address);
  await createDeadLetterStream(broker, config);
  const states = await Promise.all([letters.name, config.name].map((name) => broker.stream(name).state()));
  const sum = (field: 'bytes' | 'messages'): number => states.reduce((total, state) => total + state[field], 0);
  // The copies have longer subjects and more headers.
  const bytes = sum('bytes') + copyOverheadBytes * sum('messages');
  if (bytes > deadLetterLimits.bytes || sum('messages') > (config.maxMessages ?? 0)) {
    const reason = `the dead letters of the namespace '${namespaceOf(address.name)}' exceed the limit of one stream`;
    throw new IsochronError(
      'MIGRATION_FAILED',
      409,
      `'${address.name}' was not migrated: ${reason}. Resend or delete some`,
    );
  }
};
/** The estimated growth of a message when it is copied. */
const copyOverheadBytes = 200;

/** Replaces an old stream's subjects with one on which nothing is published. */
const makeReadOnly = async ({ broker, address }: MigrationOptions, { name }: LegacyStream): Promise<void> => {
  await broker.editSubjects(name, () => [`iso.v1.${address.cluster}.frozen.${name}`]);
};

interface ReadOnlyStream extends LegacyStream {
  readonly state: StreamState;
}

/** Reads the state twice, because one reply may come from a deposed leader if the server cannot prove its reads. */
const readFinalState = async (options: MigrationOptions, oldStream: LegacyStream): Promise<ReadOnlyStream> => {
  const stream = options.broker.stream(oldStream.name);
  const first = await currentState(stream, options.clock);
  await waitForLeaderStepDown(options);
  const second = await stream.state();
  return { ...oldStream, state: second.lastSeq > first.lastSeq ? second : first };
};

/** Returns where a message of an old stream goes, or undefined if it is not needed any more. */
const targetSubject = (address: ActorAddress, { kind, shard }: LegacyStream, { subject }: StoredMessage) => {
  if (kind !== 'record') return targetLocationByKind[kind](address).prefix + tokenFromSubject(subject);
  // A record's subject ends with `of.<encoded actor key>`. Other messages, such as claims, are not copied.
  const isRecord = splitKeepingTokenIntact(subject).at(-2) === 'of';
  return isRecord ? shardNames(address, shard).record(tokenFromSubject(subject)) : undefined;
};

const lastPerSubject = (messages: readonly StoredMessage[]): readonly StoredMessage[] => [
  ...new Map(messages.map((message) => [message.subject, message])).values(),
];

/** Copies one stream, verifies the copy, and returns the number of messages. */
const copyStream = async (options: MigrationOptions, oldStream: ReadOnlyStream): Promise<number> => {
  const { broker, address, clock } = options;
  const { kind, shard } = oldStream;
  const { name } = kind === 'record' ? shardNames(address, shard).records : targetLocationByKind[kind](address).config;
  const source = broker.stream(oldStream.name);
  const target = broker.stream(name);
  let count = 0;
  for await (const page of readInPages(source, clock, oldStream.state)) {
    // Stop if a concurrent migration has finished, because further copies could overwrite live data.
    if ((await new LayoutRegistry(broker, address, clock).state()) !== 'migrating') return count;
    const messages = kind === 'record' ? lastPerSubject(page) : page;
    const copies = messages.flatMap((message) => {
      const subject = targetSubject(address, oldStream, message);
      return subject === undefined ? [] : [{ subject, message }];
    });
    // Copy dead letters and history segments one at a time, to preserve their order.
    await inParallel(copies, kind === 'record' ? concurrentCopies : 1, async ({ subject, message }) => {
      const isTombstone = kind === 'record' && message.data.length === 0;
      // A tombstone is needed only if a deposed leader has returned the deleted record, and that record was copied.
      if (isTombstone && (await target.last(subject)) === undefined) return;
      if (!isTombstone) count++;
      const copy = await copyOnce(target, subject, message);
      const isEqual = copy && compareBytes(copy.data, message.data) === 0;
      if (!isEqual || copy.header(dueHeader) !== message.header(dueHeader)) {
        const reason = `the copy of ${message.subject} differs from the original. The old streams are intact`;
        throw new IsochronError('MIGRATION_FAILED', 409, `'${address.name}' was not migrated: ${reason}`);
      }
    });
  }
  return count;
};

/** Stores the copy of a message unless an earlier run has, and returns that copy as the server has stored it. */
const copyOnce = async (target: Stream, subject: string, message: StoredMessage) => {
  const sourceSeq = (copy: StoredMessage | undefined): number => Number(copy?.header(sourceHeader) ?? 0);
  for (;;) {
    const last = await target.last(subject);
    if (sourceSeq(last) === message.seq) return last;
    if (sourceSeq(last) > message.seq) {
      let copy = await target.next(0, subject);
      while (copy !== undefined && sourceSeq(copy) < message.seq) copy = await target.next(copy.seq, subject);
      return copy;
    }
    const { data, headers } = withCopyHeaders(message);
    const copy = { subject, data, headers: { ...headers, [sourceHeader]: String(message.seq) } };
    try {
      return await target.get(await target.append(copy, { lastSubjectSeq: last?.seq ?? 0 }));
    } catch (error) {
      // A conflict means that an earlier attempt's write has arrived late. The next iteration finds that copy.
      if (!isBrokerFailure(error, 'conflict')) throw error;
    }
  }
};

/** Sets the high-water marks of the new streams, so that a later loss of the migrated records is detected. */
const setInitialWatermarks = async (
  { broker, address }: MigrationOptions,
  watermarks: Watermarks,
  storedShardCount: number,
): Promise<void> => {
  await watermarks.refresh();
  for (const shard of shardNumbersOf({ storedShardCount })) {
    const { records, checkpointMarker, checkpointSource } = shardNames(address, shard);
    const seq = await broker.stream(records.name).append({ subject: checkpointMarker, data: new Uint8Array() });
    for (const source of [checkpointSource, records.name]) watermarks.raise(source, seq);
  }
};
