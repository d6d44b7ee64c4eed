import type { NatsConnection } from 'nats';
import { expect, test, vi } from 'vitest';
import { JetStreamStart } from '../../cluster/jetStreamStart.ts';
import { createVirtualClock } from '../../runtime/clock/virtualClock.ts';

/** The server has no JetStream at first, then has no leader, and then works. */
const setUp = () => {
  const clock = createVirtualClock();
  const server = { state: 'off' as 'off' | 'leaderless' | 'working' };
  const request = async () => {
    if (server.state === 'off') throw new Error('no responders');
    return { json: () => (server.state === 'working' ? {} : { error: { err_code: 10008 } }) };
  };
  const connection = { isClosed: () => false, request } as unknown as NatsConnection;
  const start = new JetStreamStart({ clock, open: async () => connection });
  const startActor = () => {
    const outcome = vi.fn();
    start.wait().then(
      () => outcome('started'),
      ({ message }: Error) => outcome(message),
    );
    return outcome;
  };
  return { clock, server, start, startActor };
};

test('actors start as soon as JetStream has a leader', async () => {
  const { clock, server, start, startActor } = setUp();
  const outcome = startActor();
  await clock.advance(10_000);
  server.state = 'leaderless';
  await clock.advance(10_000);
  expect([outcome.mock.calls, start.isAwaited]).toEqual([[], true]);
  server.state = 'working';
  await clock.advance(250);
  expect([outcome.mock.calls, start.isAwaited]).toEqual([[['started']], false]);
});

test('actors delay the start of their node only once, and afterwards wait without a limit', async () => {
  const { clock, server, start, startActor } = setUp();
  const first = startActor();
  await clock.advance(30_000);
  const second = startActor();
  await clock.advance(1);
  for (const outcome of [first, second]) expect(outcome).toHaveBeenCalledWith(expect.stringContaining('still waiting'));
  start.onNodeStarted();
  const restarted = startActor();
  await clock.advance(120_000);
  expect(restarted).not.toHaveBeenCalled();
  server.state = 'working';
  await clock.advance(250);
  expect(restarted).toHaveBeenCalledWith('started');
});
