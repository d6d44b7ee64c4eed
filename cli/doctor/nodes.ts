/** Converts the health report of a running cluster, and any actor problems, into `doctor` checks. */

import type { ClusterObserver } from '../../cluster/connect.ts';
import { commandFor } from '../../cluster/findCluster.ts';
import { findExposedKeys } from '../../cluster/membership/exposedKeys.ts';
import { findUndeliveredMembership } from '../../cluster/membership/undelivered.ts';
import { fixText, healthReportOf } from '../../cluster/status/health.ts';
import { copiesText, failuresText, unknownTolerance } from '../../cluster/status/tolerance.ts';
import type { NodeView } from '../../cluster/status/view.ts';
import type { HealthReport } from '../../protocol/health.ts';
import { problemsOf } from '../../protocol/supervisor/problems.ts';
import type { Context } from '../context.ts';
import { pollUntilSettled } from '../healthReport.ts';
import { type CheckResult, fail, ok, warn } from './checkResult.ts';

export const componentChecks = (
  { components }: HealthReport,
  formatCommand: (words: readonly string[]) => string,
): readonly CheckResult[] =>
  components.flatMap(({ name, status, detail, findings, warnings = [] }) => {
    const warningResults = warnings.map((warning) => warn(name, warning));
    if (status === 'ok') return warnings.length > 0 ? warningResults : ok(name, detail);
    if (status === 'unknown') return warn(name, `unknown: ${detail}`);
    const findingResults = findings.map((finding) =>
      (finding.status === 'failed' ? fail : warn)(name, `${finding.cause}; ${fixText(finding.fix, formatCommand)}`),
    );
    return [...findingResults, ...warningResults];
  });

export const copiesCheck = ({ tolerance = unknownTolerance }: HealthReport): CheckResult =>
  tolerance.copies === null || tolerance.copies === 0
    ? warn('copies', copiesText(tolerance))
    : ok('copies', `${copiesText(tolerance)}; survives ${failuresText(tolerance)}`);

export const clusterHealthChecks = async (
  context: Context,
  { connection, gatherer }: ClusterObserver,
): Promise<readonly CheckResult[]> => {
  const { view, ...report } = await pollUntilSettled(context, async () => {
    const [clusterView, undeliveredMembership] = await Promise.all([
      gatherer.gather({ trees: true, partitions: true, summarizesDevices: true }),
      findUndeliveredMembership(connection),
    ]);
    const exposedKeys = findExposedKeys(connection.dir);
    const hostPid = connection.record?.pid;
    return { view: clusterView, ...healthReportOf({ ...clusterView, hostPid, undeliveredMembership, exposedKeys }) };
  });
  return [
    ...componentChecks(report, (words) => commandFor(context, connection.dir, words)),
    copiesCheck(report),
    ...actorWarnings(view.nodes),
  ];
};

/** Returns a warning for each actor that has a problem, most severe first. */
const actorWarnings = (nodes: readonly NodeView[]): readonly CheckResult[] =>
  problemsOf(nodes.flatMap(({ tree }) => tree ?? [])).map(({ text }) => warn('actors', text));
