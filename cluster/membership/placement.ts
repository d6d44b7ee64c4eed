/** Asks a running cluster where its data is. The admin workstation cannot query JetStream, so validators report it. */
import { askVerb } from '../../bus/askVerb.ts';
import type { Bus } from '../../bus/bus.ts';
import { ignoreIsochronError } from '../../protocol/errors.ts';
import type { HealthCheck } from '../../protocol/health.ts';
import { validatorSetId } from '../../protocol/membership/servers.ts';
import { type Snapshot, validatorNamesOf } from '../../protocol/membership/types.ts';
import type { Clock } from '../../timing/clock.ts';
import { pollUntil } from '../../timing/waiting.ts';
import { reloadStep, type ValidatorCheck } from './nextStep.ts';

const requestTimeoutMs = 2_000;
const pollIntervalMs = 500;
/** How long a command waits for data to move. The move continues without the command. */
const moveTimeoutMs = 90_000;
/** A validator needs less time than this to observe the placement after a start or a membership change. */
const observationTimeoutMs = 5_000;

type Waiter = { readonly clock: Clock; readonly signal: AbortSignal };

/** Returns the checks of `host` and of the validators that respond, without placements of other memberships. */
export const fetchChecks = async (bus: Pick<Bus, 'ask'>, snapshot: Snapshot): Promise<readonly ValidatorCheck[]> => {
  const fetchFrom = async (reporter: string): Promise<readonly ValidatorCheck[]> => {
    const request = askVerb(bus, reporter, 'supervisor.tree', {}, { timeoutMs: requestTimeoutMs });
    const { checks = [] } = (await request.catch(ignoreIsochronError)) ?? {};
    return checks.map(({ placement, ...check }) => ({
      ...check,
      reporter,
      ...(placement?.validatorSet === validatorSetId(snapshot) && { placement }),
    }));
  };
  return (await Promise.all([...validatorNamesOf(snapshot), 'host'].map(fetchFrom))).flat();
};

const storageChecksOf = (checks: readonly HealthCheck[]) => checks.filter(({ name }) => name === 'jetstream');

/** Fetches the checks, and waits briefly for validators that are still observing the placement. */
export const fetchValidatorChecks = async ({ clock, signal }: Waiter, bus: Bus, snapshot: Snapshot) => {
  let checks: readonly ValidatorCheck[] = [];
  const isObserved = async (): Promise<boolean> => {
    checks = await fetchChecks(bus, snapshot);
    return storageChecksOf(checks).every(({ placement, status }) => placement !== undefined && status !== 'unknown');
  };
  await pollUntil(clock, isObserved, { intervalMs: pollIntervalMs, timeoutMs: observationTimeoutMs, signal });
  return checks;
};

/** Waits until the data is where this membership needs it. Returns undefined then, and otherwise the obstacle. */
export const waitForPlacement = async (
  { clock, signal }: Waiter,
  bus: Bus,
  snapshot: Snapshot,
): Promise<string | undefined> => {
  let checks: readonly HealthCheck[] = [];
  const isSettled = async (): Promise<boolean> => {
    checks = storageChecksOf(await fetchChecks(bus, snapshot));
    return checks.length > 0 && checks.every(({ placement }) => placement?.isSettled);
  };
  if (await pollUntil(clock, isSettled, { intervalMs: pollIntervalMs, timeoutMs: moveTimeoutMs, signal })) return;
  const [obstacle] = checks.flatMap(({ reason, warning }) => reason ?? warning ?? []);
  return obstacle ?? 'too few validators are responding';
};

const reloadPollMs = 100;
const reloadTimeoutMs = 15_000;

/**
 * Waits until the nats-servers have reloaded. Returns the obstacle, if there is one, and the validators whose result is
 * unknown.
 * @param expectedNames the validators that have accepted the change. A reload can disconnect them briefly.
 */
export const awaitReloads = async (
  { clock, signal }: Waiter,
  bus: Bus,
  snapshot: Snapshot,
  expectedNames: readonly string[],
) => {
  let step: ReturnType<typeof reloadStep>;
  let silentNames = expectedNames;
  const isDecided = async (): Promise<boolean> => {
    const checks = await fetchChecks(bus, snapshot);
    step = reloadStep(checks);
    silentNames = expectedNames.filter((name) => !checks.some(({ reporter }) => reporter === name));
    return step === undefined ? silentNames.length === 0 : step.type !== 'wait';
  };
  await pollUntil(clock, isDecided, { intervalMs: reloadPollMs, timeoutMs: reloadTimeoutMs, signal });
  return { reason: step?.reason, silentNames };
};
