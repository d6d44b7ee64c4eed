/** Asks a running cluster where its data is. The admin workstation cannot query JetStream, so validators report it. */
import { askVerb } from '../../bus/askVerb.ts';
import type { Bus } from '../../bus/bus.ts';
import { ignoreIsochronError } from '../../protocol/errors.ts';
import { validatorSetId } from '../../protocol/membership/servers.ts';
import { type Snapshot, validatorNamesOf } from '../../protocol/membership/types.ts';
import type { Clock } from '../../timing/clock.ts';
import { pollUntil } from '../../timing/waiting.ts';
import { reloadStep } from './nextStep.ts';
import { type ClusterReports, readReports, type ValidatorCheck } from './reports.ts';

const requestTimeoutMs = 2_000;
const pollIntervalMs = 500;
/** How long a command waits for data to move. The move continues without the command. */
const moveTimeoutMs = 90_000;
/** A validator needs less time than this to observe the placement after a start or a membership change. */
const observationTimeoutMs = 5_000;

type Waiter = { readonly clock: Clock; readonly signal: AbortSignal };

/** Returns the reports of `host` and of the validators that respond. */
export const fetchReports = async (bus: Pick<Bus, 'ask'>, snapshot: Snapshot): Promise<ClusterReports> => {
  const fetchFrom = async (reporter: string): Promise<readonly ValidatorCheck[]> => {
    const request = askVerb(bus, reporter, 'supervisor.tree', {}, { timeoutMs: requestTimeoutMs });
    const { checks = [] } = (await request.catch(ignoreIsochronError)) ?? {};
    return checks.map((check) => ({ ...check, reporter }));
  };
  const checks = await Promise.all([...validatorNamesOf(snapshot), 'host'].map(fetchFrom));
  return readReports(checks.flat(), validatorSetId(snapshot));
};

/** Fetches the reports until they are conclusive or the time is up, and returns the last ones. */
export const awaitReports = async (
  { clock, signal }: Waiter,
  bus: Bus,
  snapshot: Snapshot,
  isConclusive = ({ isObserving }: ClusterReports) => !isObserving,
  polling = { intervalMs: pollIntervalMs, timeoutMs: observationTimeoutMs },
): Promise<ClusterReports> => {
  let reports = readReports([]);
  const refresh = async (): Promise<boolean> => {
    reports = await fetchReports(bus, snapshot);
    return isConclusive(reports);
  };
  await pollUntil(clock, refresh, { ...polling, signal });
  return reports;
};

/** Waits until the data is where this membership needs it. Returns undefined then, and otherwise the obstacle. */
export const waitForPlacement = async (waiter: Waiter, bus: Bus, snapshot: Snapshot): Promise<string | undefined> => {
  const polling = { intervalMs: pollIntervalMs, timeoutMs: moveTimeoutMs };
  const reports = await awaitReports(waiter, bus, snapshot, ({ isSettled }) => isSettled === true, polling);
  return reports.isSettled ? undefined : (reports.storageProblem ?? 'too few validators are responding');
};

const reloadPolling = { intervalMs: 100, timeoutMs: 15_000 };

/**
 * Waits until the nats-servers have reloaded. Returns the obstacle, if there is one, and the validators whose result is
 * unknown.
 * @param expectedNames the validators that have accepted the change. A reload can disconnect them briefly.
 */
export const awaitReloads = async (waiter: Waiter, bus: Bus, snapshot: Snapshot, expectedNames: readonly string[]) => {
  const silentNamesIn = ({ responding }: ClusterReports) => expectedNames.filter((name) => !responding.includes(name));
  const isDecided = (reports: ClusterReports): boolean =>
    reports.isReloading ? reports.reloadProblem !== undefined : silentNamesIn(reports).length === 0;
  const reports = await awaitReports(waiter, bus, snapshot, isDecided, reloadPolling);
  return { reason: reloadStep(reports)?.reason, silentNames: silentNamesIn(reports) };
};
