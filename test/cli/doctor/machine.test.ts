/** Tests the machine checks of `isochron doctor`. */
import { expect, it } from 'vitest';
import { PortInUseError } from '../../../bus/errors.ts';
import { machineChecks, nodeVersionCheck } from '../../../cli/doctor/machine.ts';
import type { Clock } from '../../../timing/clock.ts';

/** A clock that advances only during waits, and by the given pauses between readings. */
const steppedClock = (pausesMs: readonly number[], setMs: number): Clock => {
  let [monotonic, offset, reading] = [0, Date.UTC(2026, 0, 1), 0];
  return {
    now: () => {
      const wall = monotonic + offset;
      monotonic += pausesMs[reading++] ?? 0;
      return wall;
    },
    elapsed: () => monotonic,
    after: (delayMs, run) => {
      monotonic += delayMs;
      offset += setMs;
      queueMicrotask(run);
      return {} as ReturnType<Clock['after']>;
    },
    cancel: () => {},
    soon: queueMicrotask,
  };
};

const clockStatus = async (clock: Clock): Promise<string | undefined> =>
  (await machineChecks({ clock, env: process.env })).find(({ name }) => name === 'clock')?.status;

it('a pause of the process is not mistaken for a clock step', { tags: 'slow' }, async () => {
  expect(await clockStatus(steppedClock([40, 0], 0))).toBe('ok');
  expect(await clockStatus(steppedClock([0, 40], 0))).toBe('ok');
});

it('a clock step during the check causes a warning', { tags: 'slow' }, async () => {
  expect(await clockStatus(steppedClock([0, 0], -30))).toBe('warn');
  expect(await clockStatus(steppedClock([10, 0], 30))).toBe('warn');
});

it('a busy port 4222 is attributed to the server that the Debian package starts', () => {
  expect(new PortInUseError('0.0.0.0:4222').message).toContain('systemctl disable --now nats-server');
  expect(new PortInUseError('0.0.0.0:4223').message).toBe('port in use: 0.0.0.0:4223');
});

it.each([
  ['ok', ['20.19.0', '22.12.0', '24.0.0', '26.15.1', '27.0.0']],
  ['warn', ['21.7.3', '22.11.0', '23.11.0']],
  ['fail', ['18.20.0', '20.18.3']],
])('Node.js versions are reported as %s', (status, versions) => {
  expect(versions.map((version) => [version, nodeVersionCheck(version).status])).toEqual(
    versions.map((version) => [version, status]),
  );
});
