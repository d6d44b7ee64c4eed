/** Builds the typed observation from the nodes' health checks. No other code of a membership change reads a check. */
import { evacuationVersionMin } from '../../bus/nats/versions.ts';
import type { HealthCheck } from '../../protocol/health.ts';
import type { StorageReport } from '../../protocol/membership/observation.ts';

export type ValidatorCheck = HealthCheck & { readonly reporter: string };

export const reloadCheckName = 'server configuration';
export const addressCheckName = 'server address';

const summariseStorage = (checks: readonly ValidatorCheck[]): StorageReport | undefined => {
  const placements = checks.flatMap(({ placement }) => placement ?? []);
  const [first] = placements;
  const connected = placements.flatMap(({ working }) => (working.length > 1 ? working : []));
  return (
    first && {
      // A validator that is cut off sees too few copies, so one report of another copy is enough.
      soleHolders: first.soleHolders.filter((name) => placements.every((other) => other.soleHolders.includes(name))),
      working: placements.flatMap(({ working }) => working),
      connected,
      isWorking: connected.length > 0 || placements.some(({ isSettled }) => isSettled),
      isFromHost: checks.every(({ reporter }) => reporter === 'host'),
      missingVersion: placements.every(({ canRunAlone }) => canRunAlone) ? null : evacuationVersionMin,
    }
  );
};

const describe = (check: ValidatorCheck | undefined) => check && `${check.reporter}: ${check.reason}`;

/** A validator without secret shares passes the check without a detail. One that is out of service does not pass it. */
const storesNoSecrets = ({ detail, name, reason, status = 'ok' }: HealthCheck): boolean =>
  name === 'deliveries' && status === 'ok' && (detail ?? reason) === undefined;

/** @param validatorSet identifies the current validators. A placement that was observed for others is ignored. */
export const readReports = (checks: readonly ValidatorCheck[], validatorSet?: string) => {
  const reporters = new Set(checks.map(({ reporter }) => reporter));
  const named = (checkName: string) => checks.filter(({ name }) => name === checkName);
  const exposure = checks.find(({ routeSecret }) => routeSecret !== undefined)?.routeSecret;
  const currentSet = validatorSet ?? exposure?.validatorSet;
  const storageChecks = named('jetstream');
  const currentChecks = storageChecks.filter(({ placement }) => placement && placement.validatorSet === currentSet);
  const storage = summariseStorage(currentChecks);
  const unsettled = storageChecks.filter((check) => !currentChecks.includes(check) || !check.placement?.isSettled);
  const isSettled = storageChecks.length === 0 ? undefined : unsettled.length === 0;
  const hasApplication = named('application').length > 0;
  const recovery = checks.find(({ needsRecovery }) => needsRecovery);
  return {
    responding: [...reporters].filter((reporter) => reporter !== 'host'),
    isHosted: reporters.has('host'),
    sharesServer: checks.find(({ sharesServer }) => sharesServer)?.sharesServer,
    storage,
    isSettled,
    /** Whether a validator that responds has yet to observe the placement. */
    isObserving: storageChecks.some((check) => !currentChecks.includes(check) || check.status === 'unknown'),
    storageProblem: unsettled.flatMap(({ reason, warning }) => reason ?? warning ?? [])[0],
    withoutSecrets: checks.filter(storesNoSecrets).map(({ reporter }) => reporter),
    // Only a working cluster can show that it runs no application.
    hasApplication: hasApplication || storage?.isWorking ? hasApplication : undefined,
    revokedMembers: checks.flatMap(({ revokedMember }) => revokedMember ?? []),
    /** The rank for which each validator's directory was prepared. */
    installedRanks: checks.flatMap(({ installedRank: rank, reporter: name }) =>
      rank === undefined ? [] : { name, rank },
    ),
    isReloading: named(reloadCheckName).length > 0,
    reloadProblem: describe(named(reloadCheckName).find(({ reason }) => reason !== undefined)),
    addressProblem: describe(named(addressCheckName)[0]),
    /** The command that continues a paused ledger. */
    recoveryCommand: recovery && (recovery.fix?.command ?? ['ledger', 'recover']),
    /** The removed validators that know the route secret, and whether their data has moved. */
    exposure: exposure && { ...exposure, isDrained: isSettled === true && exposure.validatorSet === currentSet },
    caProblem: checks.find(({ needsNewCa }) => needsNewCa)?.reason,
    /** A further change that needs its own command. It does not keep another change from being complete. */
    dueChange: describe(checks.find(({ needsAdministrator }) => needsAdministrator)),
  };
};

export type ClusterReports = ReturnType<typeof readReports>;
