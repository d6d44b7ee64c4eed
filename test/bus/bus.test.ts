import fc from 'fast-check';
import { describe, expect, it } from 'vitest';
import type { Frame } from '../../bus/bus.ts';
import { InboundQueue, timerLagMaxMs } from '../../bus/inbound.ts';
import { createSenderReader, subjectsOf } from '../../bus/subjects.ts';

const code = (expected: string) => expect.objectContaining({ code: expected });

describe('subjects', () => {
  const names = fc.stringMatching(/^[a-z0-9-]{1,32}$/).filter((name) => name !== 'any');
  const topics = fc.stringMatching(/^[A-Za-z0-9_-]{1,8}\.[A-Za-z0-9_-]{1,8}$/);

  it('a built subject parses back to the same sender and topic', () => {
    fc.assert(
      fc.property(names, names, names, topics, (cluster, from, to, topic) => {
        const subjects = subjectsOf(cluster, from);
        const { requestPrefix, anyRequestPrefix, prefix, unicastPrefix } = subjectsOf(cluster, to);
        const readBack = (subject: string, start: string) => createSenderReader(start.length)(subject);
        expect(readBack(subjects.say(topic), `${prefix}say.`)).toEqual({ from, topic });
        expect(readBack(subjects.tell(to, topic), unicastPrefix)).toEqual({ from, topic });
        expect(readBack(subjects.ask(to, topic), requestPrefix)).toEqual({ from, topic });
        expect(readBack(subjects.ask('any', topic), anyRequestPrefix)).toEqual({ from, topic });
      }),
    );
  });

  it('a subject whose sender is not a valid node name is rejected', () => {
    const read = createSenderReader('iso.v1.c.say.'.length);
    for (const from of ['any', 'UPPER', 'a_b', 'x'.repeat(33), ''])
      expect(read(`iso.v1.c.say.${from}.a.b`)).toBeUndefined();
    expect(read('iso.v1.c.say.a')).toBeUndefined();
  });

  it('subjects stay correct when the cache overflows', () => {
    const subjects = subjectsOf('c', 'me');
    for (let i = 0; i < 3_000; i++) expect(subjects.tell(`n${i}`, 'a.b')).toBe(`iso.v1.c.tell.n${i}.me.a.b`);
    expect(subjects.tell('n0', 'a.b')).toBe('iso.v1.c.tell.n0.me.a.b');
  });

  it('an invalid cluster or node name is rejected', () => {
    expect(() => subjectsOf('a.b', 'n')).toThrow(code('NAME_INVALID'));
    expect(() => subjectsOf('c', 'any')).toThrow(code('NAME_INVALID'));
    expect(() => subjectsOf('c', '')).toThrow(code('NAME_INVALID'));
  });
});

describe('the inbound queue', () => {
  const frame = (n: number): Frame => ({ subject: String(n), data: new Uint8Array(0) });

  /** Simulates a machine on which each message takes `handlingMs`, with an event loop that the test advances. */
  const machine = (pendingMax: number, handlingMs: number) => {
    let nowMs = 0;
    let timers: { dueMs: number; run: () => void }[] = [];
    const clock = {
      now: () => nowMs,
      elapsed: () => nowMs,
      after: (delayMs: number, run: () => void) => {
        const timer = { dueMs: nowMs + delayMs, run };
        timers.push(timer);
        return timer;
      },
      cancel: (timer: object) => {
        timers = timers.filter((one) => one !== timer);
      },
      soon: (run: () => void) => run(),
    };
    const handled: number[] = [];
    const dropped: number[] = [];
    const slow: number[] = [];
    const inbound = new InboundQueue({
      clock,
      pendingMax,
      onOverflow: (pending) => slow.push(pending),
      onDropped: ({ subject }) => dropped.push(Number(subject)),
    });
    const handler = ({ subject }: Frame): void => {
      nowMs += handlingMs;
      handled.push(Number(subject));
    };
    const turn = (): void => {
      const due = timers.filter(({ dueMs }) => dueMs <= nowMs);
      timers = timers.filter(({ dueMs }) => dueMs > nowMs);
      for (const { run } of due) run();
    };
    return {
      inbound,
      clock,
      handled,
      dropped,
      slow,
      turn,
      push: (n: number) => inbound.push(handler, frame(n)),
      idle: () => timers.length === 0,
    };
  };
  const upTo = (count: number): readonly number[] => Array.from({ length: count }, (_, n) => n);

  it('handles messages immediately while the machine keeps up', () => {
    const { push, handled, turn } = machine(10, 0.001);
    for (let n = 0; n < 5_000; n++) push(n);
    expect(handled).toEqual(upTo(5_000));
    turn();
  });

  it('handles a flood in order and lets timers run in between', () => {
    const { push, handled, turn, clock, inbound } = machine(100_000, 0.1);
    const seenByTimers: number[] = [];
    const tick = (): void => {
      seenByTimers.push(handled.length);
      clock.after(0, tick);
    };
    clock.after(0, tick);
    for (let n = 0; n < 5_000; n++) push(n);
    const waiting = handled.length;
    expect(waiting * 0.1).toBeLessThan(3 * timerLagMaxMs);
    let turns = 0;
    for (; handled.length < 5_000; turns++) turn();
    expect(handled).toEqual(upTo(5_000));
    const steps = seenByTimers.map((seen, i) => (seen - (seenByTimers[i - 1] ?? 0)) * 0.1);
    expect(Math.max(...steps)).toBeLessThan(3 * timerLagMaxMs);
    expect(turns).toBeGreaterThan(10);
    return inbound.whenIdle();
  });

  it('drops the newest messages when full and reports each overflow once', () => {
    const { push, handled, dropped, slow, turn } = machine(10, 1);
    for (let n = 0; n < 1_000; n++) push(n);
    expect(slow).toEqual([10]);
    expect([...handled, ...dropped].length).toBe(990);
    turn();
    turn();
    for (let n = 1_000; n < 2_000; n++) push(n);
    expect(slow).toEqual([10, 10]);
    turn();
    expect(handled).toEqual([...handled].sort((a, b) => a - b));
    expect([...handled, ...dropped].sort((a, b) => a - b)).toEqual(upTo(2_000));
  });

  it('eventually handles every message, whatever the arrival pattern', { tags: 'slow' }, () => {
    fc.assert(
      fc.property(
        fc.array(fc.tuple(fc.integer({ min: 0, max: 700 }), fc.boolean()), { minLength: 1, maxLength: 8 }),
        fc.constantFrom(0, 0.01, 0.3),
        (pushes, handlingMs) => {
          const { push, handled, turn, idle } = machine(1_000_000, handlingMs);
          let sent = 0;
          for (const [count, turns] of pushes) {
            for (let i = 0; i < count; i++) push(sent++);
            if (turns) turn();
          }
          for (let i = 0; i < 1_000 && !idle(); i++) turn();
          expect(handled).toEqual(upTo(sent));
        },
      ),
      { numRuns: 200 },
    );
  });

  it('discards queued messages when it is closed', async () => {
    const { push, handled, turn, inbound, idle } = machine(100_000, 1);
    for (let n = 0; n < 500; n++) push(n);
    const before = handled.length;
    const done = inbound.whenIdle();
    inbound.close();
    await done;
    turn();
    expect([handled.length, idle()]).toEqual([before, true]);
  });
});
