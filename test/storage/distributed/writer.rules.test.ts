/** A fenced writer's reads and reports, with another writer acting between two of its steps. */
import { describe, expect, test, vi } from 'vitest';
import { utf8 } from '../../../protocol/bytes.ts';
import { BrokerError } from '../../../storage/broker.ts';
import { AckReceiver } from '../../../storage/distributed/acks.ts';
import { FencedWriter, type FencedWriterOptions } from '../../../storage/distributed/writer.ts';
import { delay } from '../../../timing/waiting.ts';
import { onStagedStream, type StagedStream } from '../../support/durable/stagedStream.ts';

const message = { subject: 'test.a', data: utf8('state') };
const fenced = { code: 'LEASE_LOST' };

const openWriter = ({ stream, clock }: StagedStream, options: Partial<FencedWriterOptions> = {}) => {
  const reporter = { failed: vi.fn(), succeeded: vi.fn() };
  const settings = {
    stream,
    subject: message.subject,
    clock,
    reporter,
    id: 'w',
    name: 'log',
    mayWrite: () => true,
    ...options,
  };
  return { reporter, writer: new FencedWriter(settings, 0) };
};

describe('a fenced writer', () => {
  test("finds a successor's write by a read, even if a lagging replica answers first", () =>
    onStagedStream(async (staged) => {
      const { writer } = openWriter(staged);
      await writer.write(message);
      await writer.checkNotFenced();
      staged.lagFor(1);
      staged.put(message.subject, 'of the successor');
      await expect(writer.checkNotFenced()).rejects.toMatchObject(fenced);
    }));

  test('is fenced if its last write has been removed and replaced by nothing', () =>
    onStagedStream(async (staged) => {
      const { writer } = openWriter(staged);
      await writer.write(message);
      staged.log.remove(staged.put(message.subject, 'of the successor'));
      await expect(writer.write(message)).rejects.toMatchObject(fenced);
      expect(staged.log.state().messages).toBe(0);
    }));

  test('does not mistake its previous write, or that of a successor, for one whose reply was lost', () =>
    onStagedStream(async (staged) => {
      const { writer, reporter } = openWriter(staged);
      await writer.write({ ...message, headers: { own: 'header' } });
      expect(staged.log.get(1)?.headers()).toEqual({ own: 'header', 'Isochron-Write': 'w.1' });
      const timeout = new BrokerError('timeout', 'timeout');
      vi.spyOn(staged.stream, 'append').mockImplementationOnce(async () => {
        staged.put(message.subject, 'copied', { 'Isochron-Write': 'w.1' });
        throw timeout;
      });
      await expect(writer.write(message)).rejects.toMatchObject(fenced);
      expect([reporter.succeeded.mock.calls, reporter.failed.mock.calls]).toEqual([[['write']], [['write', timeout]]]);
    }));
});

test('a writer is not fenced by other subjects, but by the removal of its own', () =>
  onStagedStream(async (staged) => {
    const { writer } = openWriter(staged);
    const seq = await writer.write(message);
    staged.put('test.other', 'unrelated');
    await writer.checkNotFenced();
    staged.log.remove(seq);
    await expect(writer.checkNotFenced()).rejects.toMatchObject(fenced);
  }));

test('a lost write is resent with a later clock, despite a failed read and a write to another subject', () =>
  onStagedStream(async (staged) => {
    const { writer } = openWriter(staged);
    await delay(staged.clock, 10_000);
    const timeout = new BrokerError('timeout', 'timeout');
    vi.spyOn(staged.stream, 'append').mockRejectedValueOnce(timeout);
    vi.spyOn(staged.stream, 'last').mockRejectedValueOnce(timeout);
    staged.put('test.other', 'unrelated');
    const startMs = staged.clock.elapsed();
    const seq = await writer.write({ ...message, headers: { 'Isochron-Clock': '0' } });
    const clockMs = Number(staged.log.get(seq)?.header('Isochron-Clock'));
    expect([clockMs > 0, clockMs <= staged.clock.elapsed() - startMs]).toEqual([true, true]);
  }));

test('a writer that was ended writes nothing', () =>
  onStagedStream(async (staged) => {
    const { writer } = openWriter(staged);
    writer.end();
    await expect(writer.write(message)).rejects.toMatchObject(fenced);
    expect(staged.log.state().lastSeq).toBe(0);
  }));

test('a refusal does not end the writer, and a conflict ends it without being reported as a failure', () =>
  onStagedStream(async (staged) => {
    const { writer, reporter } = openWriter(staged);
    for (const kind of ['overflow', 'rejected'] as const) {
      vi.spyOn(staged.stream, 'append').mockRejectedValueOnce(new BrokerError(kind, 'refused'));
      await expect(writer.write(message)).rejects.toMatchObject({ kind });
    }
    staged.put(message.subject, 'of the successor');
    await expect(writer.write(message)).rejects.toMatchObject(fenced);
    expect(reporter.failed).not.toHaveBeenCalled();
  }));

test('a deleted stream ends the writer, instead of being retried', () =>
  onStagedStream(async (staged) => {
    const { writer } = openWriter(staged);
    staged.server.streams.delete('test');
    await expect(writer.write(message)).rejects.toMatchObject({ ...fenced, cause: { kind: 'missing' } });
  }));

test('only a waiter in another process shares the acknowledgement of a write', () =>
  onStagedStream(async (staged) => {
    const sharedAcks = { acks: new AckReceiver(staged.broker, 'base', 'owner', staged.clock), processId: 'owner' };
    const onSent = vi.fn();
    const { writer } = openWriter(staged, { sharedAcks });
    for (const processId of [undefined, 'owner', 'sender'])
      await writer.write(message, processId === undefined ? undefined : { processId, onSent });
    const unshared = openWriter(staged, { subject: 'test.b' });
    await unshared.writer.write({ ...message, subject: 'test.b' }, { processId: 'sender', onSent });
    expect(unshared.reporter.failed).not.toHaveBeenCalled();
    expect(onSent.mock.calls).toEqual([['owner.sender.w-3']]);
  }));
