/** Each way in which a fenced writer can lose its right to write, or an acknowledgement. */
import { describe, expect, test } from 'vitest';
import { utf8 } from '../../../protocol/bytes.ts';
import { FencedWriter } from '../../../storage/distributed/writer.ts';
import { memoryNetwork, unobserved } from '../../support/durable/memoryBroker.ts';
import { verdictOf } from '../../support/verdict.ts';

const message = { subject: 'log.a', data: utf8('state') };
const fenced = { code: 'LEASE_LOST' };

describe('a fenced writer', () => {
  const setUp = () => {
    const { clock, server, connect, settled } = memoryNetwork();
    server.create({ name: 'log', subject: 'log.>' }, false);
    const lease = { isHeld: true };
    const open = (id: string) =>
      new FencedWriter(
        {
          subject: message.subject,
          stream: connect().stream('log'),
          id,
          name: 'log',
          clock,
          reporter: unobserved,
          mayWrite: () => lease.isHeld,
        },
        0,
      );
    const writer = open('first');
    return {
      clock,
      faults: server.faults,
      log: server.log('log'),
      lease,
      open,
      writer,
      write: (using = writer) => settled(using.write(message)),
    };
  };

  test('stores concurrent writes in order', async () => {
    const { writer, write } = setUp();
    expect(await Promise.all([writer.write(message), write()])).toEqual([1, 2]);
  });

  test.each(['is still stored', 'has been removed'])("is fenced by a successor's write that %s", async (state) => {
    const { open, write, writer, log } = setUp();
    await write(open('second'));
    if (state === 'has been removed') {
      log.append(message);
      log.remove(1);
    }
    await expect(write()).rejects.toMatchObject(fenced);
    expect(writer.hasEnded).toBe(true);
  });

  test('is not fenced by a write to another subject', async () => {
    const { write, log } = setUp();
    log.append({ ...message, subject: 'log.b' });
    expect(await verdictOf(write)).toBe('accepted');
  });

  test('writes nothing once its lease has ended, even if the lease returns', async () => {
    const { lease, write, log } = setUp();
    for (const isHeld of [false, true]) {
      lease.isHeld = isHeld;
      await expect(write()).rejects.toMatchObject(fenced);
    }
    expect(log.state().lastSeq).toBe(0);
  });

  test('does not acknowledge a write during which its lease ended', async () => {
    const { lease, write, log } = setUp();
    log.waiting.add(() => Object.assign(lease, { isHeld: false }));
    await expect(write()).rejects.toMatchObject(fenced);
    expect(log.state().lastSeq).toBe(1);
  });

  test.each(['lostRequestRate', 'lostAckRate'])('stores a write exactly once despite %s', async (fault) => {
    const { clock, faults, write } = setUp();
    Object.assign(faults, { [fault]: 1 });
    clock.after(100, () => Object.assign(faults, { [fault]: 0 }));
    expect([await write(), await write()]).toEqual([1, 2]);
  });

  test('does not resend a lost write after its lease has ended', async () => {
    const { clock, faults, lease, write, log } = setUp();
    faults.lostRequestRate = 1;
    clock.after(3_000, () => {
      faults.lostRequestRate = 0;
      lease.isHeld = false;
    });
    await expect(write()).rejects.toMatchObject(fenced);
    expect(log.state().lastSeq).toBe(0);
  });

  test('reports a full server, and can write again afterwards', async () => {
    const { faults, write } = setUp();
    faults.isFull = true;
    await expect(write()).rejects.toMatchObject({ kind: 'full' });
    faults.isFull = false;
    expect(await write()).toBe(1);
  });
});
