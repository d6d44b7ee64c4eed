/** A refused key is retried quickly at first and then rarely, and other failures cause no backoff. */
import { errors } from 'nats';
import { expect, test } from 'vitest';
import { RefusalBackoff } from '../../../bus/nats/refusals.ts';
import { createVirtualClock } from '../../../runtime/clock/virtualClock.ts';
import { createSeededRandom } from '../../../runtime/world/random.ts';

const refusal = new errors.AuthorizationError('Authorization Violation');

/** Tries the servers every 2 s for half an hour, and returns the times of the logins that reach each one. */
const loginTimes = async (...failures: readonly Error[]) => {
  const clock = createVirtualClock();
  const backoff = new RefusalBackoff(clock, createSeededRandom(1));
  const servers = failures.map((failure, index) => ({ name: String(index), failure, seconds: [] as number[] }));
  for (let second = 0; second < 1_800; second += 2) {
    for (const { failure, name, seconds } of servers) {
      const logIn = (): Promise<never> => {
        seconds.push(second);
        return Promise.reject(failure);
      };
      expect(await backoff.attempt(name, logIn).catch((error: unknown) => error)).toBe(failure);
    }
    clock.advanceSync(2_000);
  }
  return servers.map(({ seconds }) => seconds);
};

test('servers that keep refusing are retried at once for 20 seconds, and finally minutes apart', async () => {
  for (const seconds of await loginTimes(refusal, refusal, refusal)) {
    expect(seconds[10]).toBe(20);
    expect(seconds.length).toBeLessThan(18);
    expect(seconds.at(-1)).toBeGreaterThan(1_800 - 720);
  }
});

test('one refusing server does not keep a member away from another for long', async () => {
  const [, unreachable] = await loginTimes(refusal, new Error('ECONNREFUSED'));
  expect(unreachable?.length).toBeGreaterThan(1_800 / 20);
});

test('a login that times out is not a refusal', async () => {
  expect((await loginTimes(new errors.AuthorizationError('Authentication Timeout')))[0]).toHaveLength(900);
});
