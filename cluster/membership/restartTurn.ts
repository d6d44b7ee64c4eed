/**
 * Decides when a node may restart for new parameters. The validators perform a rolling restart without a coordinator:
 * each one reads the others' health checks, and all apply the same order to them.
 */
import type { HealthCheck } from '../../protocol/health.ts';

/** The check of a node that will restart by itself. A node of version 0.11 never has it, so nobody waits for one. */
export const restartCheckName = 'pending restart';

const deviceSpacingMs = 500;
/** A device that has just started interrupts little, and may have been off when the parameters were signed. */
const justBootedMs = 30_000;

/** Gives each device its own time slot, so that the fleet does not reconnect at once. */
export const deviceDelayMs = (position: number, uptimeMs: number): number =>
  uptimeMs < justBootedMs ? 0 : position * deviceSpacingMs;

export interface ValidatorHealth {
  readonly name: string;
  /** Undefined if the validator does not respond. */
  readonly checks: readonly HealthCheck[] | undefined;
}

/** These faults can last for months, and do not keep a validator from standing in for another one. */
const ignoredCheckNames = ['radio', 'folder', 'server version'];

/** A check with only a `reason`, such as a due renewal, is advice about the whole cluster. */
const isHealthy = ({ checks }: ValidatorHealth, needsTime: boolean, needsLedger: boolean): boolean =>
  checks?.every(
    ({ name, ready, status = 'ok' }) =>
      (ready && status === 'ok') ||
      ignoredCheckNames.includes(name) ||
      (name === 'epoch' && !needsTime) ||
      (name === 'ledger' && !needsLedger),
  ) === true;

const hasTime = ({ checks = [] }: ValidatorHealth): boolean =>
  checks.some(({ name, ready }) => name === 'epoch' && ready);

const isWaiting = ({ checks = [] }: ValidatorHealth): boolean => checks.some(({ name }) => name === restartCheckName);

/**
 * Returns the validators that are unhealthy, or that restart before this one.
 *
 * The older values may themselves be the reason why a validator lacks the time, so there are three exceptions. Validators
 * that all lack it take turns, or a harmful value could not be undone. A validator with a shorter beacon interval may
 * lack it until the leader has restarted too. A validator without the time does not vote, and so must not wait for the
 * ledger that it may be stalling.
 */
export const findBlockers = (
  own: ValidatorHealth,
  others: readonly ValidatorHealth[],
  changesBeacons: boolean,
): readonly string[] =>
  others.flatMap((other) => {
    const needsTime = hasTime(own) && (isWaiting(other) || !changesBeacons);
    const goesFirst = isWaiting(other) && other.name < own.name && isHealthy(own, hasTime(other), hasTime(other));
    return goesFirst || !isHealthy(other, needsTime, hasTime(own)) ? other.name : [];
  });
