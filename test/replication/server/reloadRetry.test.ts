/** A request that meets a configuration reload of the folder server is repeated, but not for ever. */
import { NoRespondersError, RequestError } from 'nats';
import { expect, test, vi } from 'vitest';
import { retryWhileReloading } from '../../../replication/server/reloadRetry.ts';
import { createVirtualClock } from '../../../runtime/clock/virtualClock.ts';

const noResponders = new RequestError('no responders', { cause: new NoRespondersError('subject') });
const replyOf = (text: string) => ({ data: Buffer.from(text), string: () => text });
const reply = replyOf('{}');
const failOnce = (error: Error) => vi.fn().mockRejectedValueOnce(error).mockResolvedValue(reply);

const outcomeOf = async (subject: string, request: (subject: string) => Promise<never>) => {
  const clock = createVirtualClock();
  const connection = { request };
  retryWhileReloading(connection, clock);
  const outcome = connection.request(subject).catch((error: unknown) => error);
  await clock.advance(4_000);
  return outcome;
};

test.each(['$JS.API.INFO', '$KV.replication-files.strategy', '$O.replication-files.C.x', 'replication.files.anna'])(
  'a request to %s succeeds once the reload has ended',
  async (subject) => {
    expect(await outcomeOf(subject, failOnce(noResponders))).toBe(reply);
  },
);

test('a request is repeated if nats-server 2.9 replies that JetStream is disabled', async () => {
  const disabled = replyOf('{"error":{"code":503,"err_code":10039,"description":"JetStream not enabled for account"}}');
  expect(await outcomeOf('$JS.API.INFO', vi.fn().mockResolvedValueOnce(disabled).mockResolvedValue(reply))).toBe(reply);
});

test('a JetStream that stays unavailable is reported', async () => {
  expect(await outcomeOf('$JS.API.INFO', () => Promise.reject(noResponders))).toBe(noResponders);
});

test('an absent peer is reported at once', async () => {
  expect(await outcomeOf('replication.files.anna.asked', failOnce(noResponders))).toBe(noResponders);
});

test('a request that may have been executed is not repeated', async () => {
  const timeout = new Error('timeout');
  expect(await outcomeOf('$JS.API.INFO', failOnce(timeout))).toBe(timeout);
});
