/** Checks this machine: Node.js, nats-server, the clock and the state directory. */

import { accessSync, constants, existsSync } from 'node:fs';
import { dirname } from 'node:path';
import { stateDirectory } from '../../cluster/clusterRecords.ts';
import { messageOf } from '../../cluster/errors.ts';
import { openStore } from '../../storage/sqlite/store.ts';
import type { Clock } from '../../timing/clock.ts';
import { delay } from '../../timing/waiting.ts';
import type { Context } from '../context.ts';
import { type CheckResult, fail, ok, warn } from './checkResult.ts';
import { localServerChecks, type ServerUse } from './serverVersion.ts';

/**
 * The minimum tested version of each Node.js release line, as in `engines` in package.json. Later lines are supported
 * too.
 */
const nodeVersionsMin = [
  { major: 20, minor: 19 },
  { major: 22, minor: 12 },
  { major: 24, minor: 0 },
];

/** How long the wall clock is compared with the monotonic clock. */
const clockSampleMs = 250;
/** A larger difference between the two clocks means that the wall clock was stepped. Normal drift is far smaller. */
const clockDriftMsMax = 5;

/** If the clock shows an earlier time than this, it was never set. */
const plausibleTimeMinMs = Date.UTC(2025, 0, 1);

const plausibleTimeMaxMs = Date.UTC(2100, 0, 1);

export const machineChecks = async (
  { clock, env }: Pick<Context, 'clock' | 'env'>,
  serverUse: ServerUse = { serverCount: 1 },
): Promise<readonly CheckResult[]> => [
  nodeVersionCheck(process.version.slice(1)),
  ...(await localServerChecks(env, serverUse)),
  await clockCheck(clock),
  stateDirectoryCheck(stateDirectory(env)),
  ...sqliteCheck(),
];

/** Checks that SQLite loads. Success is not listed, because only a broken installation lacks SQLite. */
const sqliteCheck = (): readonly CheckResult[] => {
  try {
    openStore(':memory:').close();
    return [];
  } catch (error) {
    return [fail('sqlite', messageOf(error))];
  }
};

export const nodeVersionCheck = (version: string): CheckResult => {
  const [major = 0, minor = 0] = version.split('.').map(Number);
  if (major > 24 || nodeVersionsMin.some((releaseLine) => major === releaseLine.major && minor >= releaseLine.minor))
    return ok('node', `v${version}`);
  const advice = `install Node ${nodeVersionsMin.map((releaseLine) => `${releaseLine.major}.${releaseLine.minor}`).join(', ')} or newer`;
  return major > 20 ? warn('node', `v${version} is not tested; ${advice}`) : fail('node', `v${version}; ${advice}`);
};

/** Checks that the wall clock is set and is not being stepped, which would make epochs jump. */
const clockCheck = async (clock: Clock): Promise<CheckResult> => {
  const firstReading = readClocks(clock);
  const wallTimeText = new Date(firstReading.wallMs).toISOString();
  if (firstReading.wallMs < plausibleTimeMinMs || firstReading.wallMs > plausibleTimeMaxMs)
    return fail(
      'clock',
      `shows ${wallTimeText}; set it with NTP or by hand, because memberships and beacons are timestamped`,
    );
  await delay(clock, clockSampleMs);
  const secondReading = readClocks(clock);
  const clockJumpMs =
    Math.abs(secondReading.offsetMs - firstReading.offsetMs) - Math.max(firstReading.pausedMs, secondReading.pausedMs);
  if (clockJumpMs > clockDriftMsMax)
    return warn('clock', `jumped by ${clockJumpMs.toFixed(1)} ms during the check; is another process setting it?`);
  return ok('clock', `local time is ${new Date(secondReading.wallMs).toISOString()}`);
};

/**
 * Reads both clocks and the time between the readings, so that a pause on a busy machine is not mistaken for a clock
 * jump.
 */
const readClocks = (clock: Clock) => {
  const startMs = clock.elapsed();
  const wallMs = clock.now();
  return { wallMs, offsetMs: wallMs - startMs, pausedMs: clock.elapsed() - startMs };
};

/** Checks that the state directory, or its nearest existing ancestor, is writable. */
const stateDirectoryCheck = (directory: string): CheckResult => {
  let existingAncestor = directory;
  while (!existsSync(existingAncestor)) existingAncestor = dirname(existingAncestor);
  try {
    accessSync(existingAncestor, constants.W_OK);
    return ok('state folder', directory);
  } catch {
    return fail(
      'state folder',
      `${existingAncestor} is not writable: isochron up cannot register its cluster; set XDG_STATE_HOME`,
    );
  }
};
