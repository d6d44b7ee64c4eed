/**
 * The contract of the broker port. It runs on the in-memory broker and on a real server, so that they cannot diverge.
 */
import { describe, expect, test } from 'vitest';
import { fromUtf8, utf8 } from '../../../protocol/bytes.ts';
import { type Broker, messageIdHeader, type StoredMessage, type StreamConfig } from '../../../storage/broker.ts';
import { relaySignal } from '../../../storage/distributed/relay.ts';

export interface BrokerSetting {
  /** Opens another connection to the same server. */
  readonly connect: () => Promise<Broker>;
  /** Runs a test's body. In virtual time, it advances the clock until the body has finished. */
  readonly run: (body: () => Promise<void>) => Promise<void>;
}

const captureFailure = (work: Promise<unknown>): Promise<unknown> =>
  work.then(
    () => 'no failure',
    (error: { readonly kind?: string }) => error.kind ?? error,
  );
const decodeText = (message: StoredMessage | undefined): string | undefined => message && fromUtf8(message.data);

export const brokerContract = (title: string, setUp: () => BrokerSetting): void => {
  let count = 0;
  const open = async ({ connect }: BrokerSetting, limits: Partial<StreamConfig>) => {
    const name = `contract-${++count}`;
    const broker = await connect();
    const config = { name, subject: `${name}.>`, ...limits };
    await broker.createStream(config);
    const stream = broker.stream(name);
    const message = (key: string, text = key) => ({ subject: `${name}.${key}`, data: utf8(text) });
    const appendAll = async (...keys: readonly string[]): Promise<void> => {
      for (const key of keys) await stream.append(message(key));
    };
    return { name, broker, config, stream, message, appendAll, connect };
  };
  type Body = (opened: Awaited<ReturnType<typeof open>>) => Promise<void>;
  const it = (behaviour: string, body: Body, limits: Partial<StreamConfig> = {}): void =>
    test(behaviour, () => {
      const setting = setUp();
      return setting.run(async () => body(await open(setting, limits)));
    });

  describe(`the broker port on ${title}`, () => {
    it('stores a batch completely, or not at all if it conflicts or is unsupported', async ({
      stream,
      message,
      appendAll,
    }) => {
      await appendAll('a');
      const replace = (lastSubjectSeq: number) =>
        stream.replaceAll([
          { ...message('b'), lastSubjectSeq: 0 },
          { ...message('a', 'new'), lastSubjectSeq },
        ]);
      const failure = await captureFailure(replace(7));
      expect((await stream.state()).lastSeq).toBe(1);
      const outcome = [failure, await replace(1), decodeText(await stream.get(2)), decodeText(await stream.get(3))];
      expect([
        ['conflict', 2, 'b', 'new'],
        ['no failure', undefined, undefined, undefined],
      ]).toContainEqual(outcome);
    });

    it('relays a signal without storing a message', async ({ broker, name, stream, appendAll }) => {
      await appendAll('a');
      const signal = new Promise<string>((resolve) =>
        broker.subscribe(`signal.${name}`, ({ subject }) => resolve(subject)),
      );
      relaySignal({ stream, relaySubject: `${name}.relay` }, `signal.${name}`);
      expect([await signal, (await stream.state()).lastSeq]).toEqual([`signal.${name}`, 1]);
    });

    it('reads messages by sequence number, by subject and by filter', async ({ name, stream, message, appendAll }) => {
      const { serverTimeMs: earliestMs = 0, ...emptyState } = await stream.state();
      expect(emptyState).toEqual({
        hasAbsentReplica: false,
        isFullyReplicated: true,
        followerSilenceMs: 0,
        firstSeq: 0,
        lastSeq: 0,
        messages: 0,
        bytes: 0,
        subjectCount: 0,
        subjects: {},
      });
      expect(await stream.append({ ...message('a', 'first'), headers: { Colour: 'red' } })).toBe(1);
      await appendAll('b.c', 'a');
      const first = await stream.get(1);
      expect([decodeText(first), first?.header('Colour'), first?.header('Size')]).toEqual(['first', 'red', undefined]);
      expect(first?.storedMs).toBeGreaterThan(0);
      expect((await stream.last(`${name}.a`))?.seq).toBe(3);
      expect((await stream.next(0, `${name}.*.c`))?.seq).toBe(2);
      expect((await stream.next(2, '>'))?.seq).toBe(3);
      const absent = [await stream.get(4), await stream.last(`${name}.z`), await stream.next(3, '>')];
      expect(absent).toEqual([undefined, undefined, undefined]);
      const subjects = { [`${name}.a`]: 2 };
      const { serverTimeMs: latestMs = Number.POSITIVE_INFINITY, ...state } = await stream.state(`${name}.*`);
      expect(first?.storedMs).toBeGreaterThanOrEqual(earliestMs);
      expect(first?.storedMs).toBeLessThanOrEqual(latestMs);
      expect(state).toEqual({
        hasAbsentReplica: false,
        followerSilenceMs: 0,
        isFullyReplicated: true,
        firstSeq: 1,
        lastSeq: 3,
        bytes: expect.any(Number),
        messages: 3,
        subjectCount: 2,
        subjects,
      });
    });

    it(
      'reads several subjects with their position, if it claims to',
      async ({ name, broker, stream, appendAll }) => {
        await appendAll('a', 'b', 'a', 'c');
        const read = async (...keys: string[]) => {
          const view = await stream.lastPerSubject(keys.map((key) => `${name}.${key}`));
          return view && [view.lastSeq, ...keys.map((key) => view.messages.get(`${name}.${key}`)?.seq)];
        };
        expect(await read('a', 'b', 'z')).toEqual(broker.provesReads ? [4, 3, 2, undefined] : undefined);
        expect(await read('z')).toEqual(broker.provesReads ? [0, undefined] : undefined);
        expect(await stream.readIndex()).toBe(broker.provesReads && broker.mayBeClustered ? 4 : 0);
        expect((await stream.state()).messages).toBe(4);
      },
      { allowsProvenReads: true },
    );

    it('rejects an append whose condition does not hold', async ({ stream, message }) => {
      expect(await stream.append(message('a'), { lastSeq: 0 })).toBe(1);
      expect(await stream.append(message('b'), { lastSubjectSeq: 0 })).toBe(2);
      for (const condition of [{ lastSeq: 0 }, { lastSeq: 1 }, { lastSubjectSeq: 0 }, { lastSubjectSeq: 2 }])
        expect(await captureFailure(stream.append(message('a'), condition)), JSON.stringify(condition)).toBe(
          'conflict',
        );
      expect(await stream.append(message('a'), { lastSubjectSeq: 1 })).toBe(3);
    });

    it('stores a message once for each id, even after its removal', async ({ stream, message }) => {
      const append = () => stream.append(message('a'), { id: 'once' });
      expect([await append(), await append()]).toEqual([1, 1]);
      expect((await stream.get(1))?.header(messageIdHeader)).toBe('once');
      await stream.remove(1);
      expect([await append(), (await stream.state()).messages]).toEqual([1, 0]);
    });

    it('keeps the last sequence number when messages are removed', async ({ stream, message, appendAll }) => {
      await appendAll('a', 'b');
      expect([await stream.remove(2), await stream.remove(2), await stream.remove(1, true)]).toEqual([
        true,
        false,
        true,
      ]);
      expect(await stream.state()).toMatchObject({ firstSeq: 3, lastSeq: 2, messages: 0, subjectCount: 0 });
      expect(await stream.append(message('a'), { lastSeq: 2 })).toBe(3);
    });

    it(
      'discards the oldest messages beyond its limits',
      async ({ stream, appendAll }) => {
        await appendAll('a', 'b', 'b');
        expect([decodeText(await stream.get(1)), await stream.get(2)]).toEqual(['a', undefined]);
        await appendAll('c');
        expect(await stream.state()).toMatchObject({ firstSeq: 3, messages: 2 });
      },
      { maxPerSubject: 1, maxMessages: 2 },
    );

    it(
      'rejects overflow if asked to, and changes a limit only on an update',
      async ({ broker, config, stream, message, appendAll }) => {
        await appendAll('a');
        await broker.createStream({ ...config, maxMessages: 2 });
        expect(await captureFailure(stream.append(message('b')))).toBe('overflow');
        await broker.createStream({ ...config, maxMessages: 2 }, true);
        expect(await stream.append(message('b'))).toBe(2);
      },
      { maxMessages: 1, rejectsOverflow: true },
    );

    it('classifies a missing stream and an oversized message', async ({ broker, stream, message }) => {
      const missing = broker.stream('missing');
      const reads = [missing.state(), missing.get(1), missing.remove(1), missing.scan({ from: 1 }, () => {})];
      expect(await Promise.all(reads.map(captureFailure))).toEqual(['missing', 'missing', 'missing', 'missing']);
      expect(await captureFailure(missing.append({ subject: 'missing', data: utf8('a') }))).toBe('unavailable');
      const data = new Uint8Array(broker.maxPayload + 1);
      expect(await captureFailure(stream.append({ ...message('a'), data }))).toBe('rejected');
    });

    it('scans from a sequence number, with a filter or without payloads', async ({ name, stream, appendAll }) => {
      await appendAll('a', 'b', 'a');
      const scan = async (options: Parameters<typeof stream.scan>[0]): Promise<readonly string[]> => {
        const received: string[] = [];
        await stream.scan(options, (message) => received.push(`${message.seq}${decodeText(message)}`));
        return received;
      };
      expect(await scan({ from: 2 })).toEqual(['2b', '3a']);
      expect(await scan({ from: 1, filter: `${name}.a`, headersOnly: true })).toEqual(['1', '3']);
      expect(await scan({ from: 4 })).toEqual([]);
    });

    it('follows stored and new messages until the signal aborts', async ({ name, stream, appendAll }) => {
      await appendAll('a', 'a', 'b');
      const controller = new AbortController();
      const received = [] as number[];
      for await (const { seq } of stream.follow({ from: 2, filter: `${name}.a` }, controller.signal))
        if (received.push(seq) === 1) await appendAll('a');
        else controller.abort();
      expect(received).toEqual([2, 4]);
    });

    it('publishes the verdict on an append, which subscribers see either way', async ({
      name,
      broker,
      stream,
      message,
    }) => {
      const payloads: string[] = [];
      // The server may publish a verdict before it delivers the message to subscribers.
      const bothReceived = new Promise<void>((resolve) =>
        broker.subscribe(`${name}.*`, ({ data }) => payloads.push(fromUtf8(data)) === 2 && resolve()),
      );
      const appendAfter = async (lastSeq: number, key: string): Promise<number> => {
        const ack = new Promise<Uint8Array>((resolve) =>
          broker.subscribe(`ack.${name}.${key}`, ({ data }) => resolve(data)),
        );
        stream.appendAndNotify(message(key), { lastSeq }, `ack.${name}.${key}`);
        return broker.readAck(await ack);
      };
      expect(await appendAfter(0, 'a')).toBe(1);
      expect(await captureFailure(appendAfter(0, 'b'))).toBe('conflict');
      await bothReceived;
      expect(payloads).toEqual(['a', 'b']);
    });

    it('purges the matching messages up to a sequence number', async ({ name, stream, appendAll }) => {
      await appendAll('a', 'b', 'a', 'a');
      for (const upTo of [0, 1, 3]) await stream.purge(`${name}.a`, upTo);
      const remaining = await Promise.all([1, 2, 3, 4].map((seq) => stream.get(seq)));
      expect(remaining.map(decodeText)).toEqual([undefined, 'b', undefined, 'a']);
    });

    it('keeps the subjects of streams apart', async ({ name, broker, stream, appendAll }) => {
      await appendAll('a');
      const otherStream = { name: `${name}-other`, subject: `${name}-guard.0.>` };
      const guard = () => broker.editSubjects(name, () => [`${name}-guard.*.moved`]);
      await broker.createStream(otherStream);
      expect(await captureFailure(guard())).toBe('conflict');
      for (const _ of ['once', 'twice']) await broker.deleteStream(otherStream.name);
      expect([await guard(), await guard()]).toEqual([true, false]);
      expect(await captureFailure(broker.createStream(otherStream))).toBe('conflict');
      expect([await captureFailure(appendAll('b')), decodeText(await stream.next(0, '>'))]).toEqual([
        'unavailable',
        'a',
      ]);
    });

    it('tells a missing responder from a silent one', async ({ name, broker, stream, connect }) => {
      const requester = await connect();
      const subject = `ask.${name}`;
      const ask = (text: string, timeoutMs = 30_000) => requester.request(subject, utf8(text), timeoutMs);
      const subscription = broker.subscribe(
        subject,
        (request) => request.data.length > 0 && request.respond(request.data),
      );
      // A round trip ensures that the server knows the subscription.
      await stream.state();
      expect(fromUtf8(await ask('echo'))).toBe('echo');
      expect(await captureFailure(ask('', 50))).toBe('timeout');
      await subscription.drain();
      expect(await captureFailure(ask('echo'))).toBe('unavailable');
    });

    it('echoes its own messages in order, and delivers those in flight during a drain', async ({ name, broker }) => {
      const received: string[] = [];
      const subscription = broker.subscribe(`echo.${name}`, ({ data }) => received.push(fromUtf8(data)));
      for (const text of 'abcdef') broker.publish(`echo.${name}`, utf8(text));
      await subscription.drain();
      expect(received.join('')).toBe('abcdef');
    });

    it('creates a bucket as a stream with one message for each key', async ({ name, broker }) => {
      for (const _ of [1, 2]) await broker.createBucket(name);
      const stream = broker.stream(`KV_${name}`);
      for (const text of 'ab') await stream.append({ subject: `$KV.${name}.key`, data: utf8(text) });
      expect(await stream.state()).toMatchObject({ lastSeq: 2, messages: 1 });
      expect(await broker.streamNames()).toEqual(expect.arrayContaining([name, `KV_${name}`]));
    });
  });
};
