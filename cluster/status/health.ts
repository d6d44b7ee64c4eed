/**
 * The health model. Every process checks itself (`host/nodeHealth.ts`), and this file combines those checks with a
 * cluster view into one status per component. `status`, `doctor`, the web UI and the `health` metric all show this
 * result. The functions are pure, so they also run in the browser.
 *
 * A component is `ok` only if a process has reported that it is. Without a report, it is `unknown`.
 *
 * A finding is one problem, with its cause and a suggested fix.
 */

import {
  type ComponentHealth,
  type ComponentName,
  type ComponentStatus,
  componentNames,
  componentStatuses,
  type Finding,
  type Fix,
  type HealthCheck,
  type HealthReport,
  isCoreComponent,
  unreportedVersion,
} from '../../protocol/health.ts';
import { crashLoopsOf } from '../../protocol/supervisor/problems.ts';
import type { TreeNode } from '../../protocol/supervisor/verbs.ts';
import { routeSecretFindings } from '../membership/nextStep.ts';
import { readReports, reloadCheckName } from '../membership/reports.ts';
import { ledgerQuorum, toleranceOf } from './tolerance.ts';
import {
  allRespondingText,
  type ClusterView,
  describeAbsentNodes,
  epochAndPhaseAt,
  findSkewedClocks,
  formatClockOffset,
  formatNameList,
  hasSynchronizedTime,
  isNatsServer,
  isResponding,
  leaderOf,
  leaderTenureMs,
  type NodeView,
  partitionProblems,
  slowLinkNotices,
  timeDisagreements,
} from './view.ts';

// ── The checks of one process ───────────────────────────────────────────────

/** Name prefix of the check that reports duplicate nodes. The node name follows it. */
export const duplicateNameCheckPrefix = 'name ';

const componentByCheckName = new Map<string, ComponentName>([
  ['epoch', 'time'],
  ['server', 'routes'],
  ['nats-server', 'routes'],
  ['server version', 'routes'],
  ['routes', 'routes'],
  ['route secret', 'routes'],
  ['certificates', 'routes'],
  [reloadCheckName, 'routes'],
  ['signing', 'tokens'],
  ['revocations', 'tokens'],
  ['radio', 'radios'],
  ['application', 'application'],
  ['ledger', 'ledger'],
  ['deliveries', 'deliveries'],
]);

const componentForCheck = ({ name }: HealthCheck): ComponentName => componentByCheckName.get(name) ?? 'nodes';

const checkStatus = ({ ready, reason, status }: HealthCheck): ComponentStatus => {
  if (status !== undefined) return status;
  if (!ready) return 'failed';
  return reason === undefined ? 'ok' : 'warning';
};

const worstStatus = (statuses: readonly ComponentStatus[]): ComponentStatus =>
  componentStatuses.findLast((status) => statuses.includes(status)) ?? 'unknown';

/** Returns the status of each component that these checks cover. */
export const summarizeChecks = (checks: readonly HealthCheck[]): readonly Pick<ComponentHealth, 'name' | 'status'>[] =>
  componentNames.flatMap((name) => {
    const componentChecks = checks.filter((check) => componentForCheck(check) === name);
    return componentChecks.length === 0 ? [] : { name, status: worstStatus(componentChecks.map(checkStatus)) };
  });

/** Checks whether a supervised child stays down until an operator starts it. */
export const isStoppedOrFailed = ({ status }: TreeNode): boolean => status === 'stopped' || status === 'failed';

/** Returns the topmost children in a tree that are stopped or failed, without their descendants. */
export const findStoppedChildren = ({ children }: TreeNode): readonly TreeNode[] =>
  children.flatMap((child) => (isStoppedOrFailed(child) ? { ...child, children: [] } : findStoppedChildren(child)));

export const showLogFix = (node: string, advice = 'look for the cause in the log'): Fix => ({
  advice,
  command: ['logs', node],
});

export const startChildFix = (id: string): Fix => ({ advice: 'start it', command: ['start', id] });

/** The fallback for checks that include no fix. */
const defaultFix = (check: string, node: string): Fix => {
  if (check.startsWith(duplicateNameCheckPrefix))
    return {
      advice: 'switch off the duplicate machine, or give the legitimate one new keys',
      command: ['replace', check.slice(duplicateNameCheckPrefix.length)],
    };
  if (check === 'disk') return { advice: 'free up disk space; the node then recovers automatically' };
  if (check === 'tree') return { advice: 'see why the actors exited', command: ['tree'] };
  if (check === 'member') return { advice: 'stop the node or add it again', command: ['membership', 'show'] };
  if (check === 'server') return { advice: 'check the network and the nats-servers', command: ['servers'] };
  return showLogFix(node);
};

// ── The checks of all processes ─────────────────────────────────────────────

interface ReportedCheck extends HealthCheck {
  /** The reporting node, or `host`. */
  readonly reporter: string;
}

const checksOf = ({ passingChecks = [], tree }: Pick<NodeView, 'passingChecks' | 'tree'>): readonly HealthCheck[] =>
  tree?.checks ?? passingChecks.map((name) => ({ name, ready: true, detail: 'running' }));

const collectReports = ({ host, nodes }: ClusterView, component: ComponentName): readonly ReportedCheck[] =>
  [...nodes, { name: 'host', tree: host }].flatMap((node) =>
    checksOf(node).flatMap((check) =>
      componentForCheck(check) === component ? { ...check, reporter: node.name } : [],
    ),
  );

/** Builds one finding per reason, with the names of all nodes that report it. */
const groupFindings = (reports: readonly ReportedCheck[]): readonly Finding[] => {
  const groups = new Map<string, ReportedCheck[]>();
  for (const report of reports) {
    if (['ok', 'unknown'].includes(checkStatus(report))) continue;
    const reason = report.reason ?? `${report.name} is not ready`;
    const group = groups.get(reason) ?? [];
    groups.set(reason, group);
    group.push(report);
  }
  return [...groups].flatMap(([reason, group]) => {
    const [firstReport] = group;
    if (firstReport === undefined) return [];
    // Reports from `host` and duplicate-name reports already name the affected nodes, so no node names are prepended.
    const reasonIncludesNodeNames =
      firstReport.reporter === 'host' || firstReport.name.startsWith(duplicateNameCheckPrefix);
    return {
      status: group.some((report) => checkStatus(report) === 'failed') ? 'failed' : 'warning',
      cause: reasonIncludesNodeNames ? reason : `${formatNameList(group.map(({ reporter }) => reporter))}: ${reason}`,
      fix: firstReport.fix ?? defaultFix(firstReport.name, firstReport.reporter),
    };
  });
};

/** Returns the problems that a process reports about itself, as the report for the whole cluster words them. */
export const ownProblemsOf = ({ checks = [], id }: TreeNode): readonly string[] =>
  groupFindings(checks.map((check) => ({ ...check, reporter: id }))).map(({ cause }) => cause);

/** Builds one warning per text, with the names of all nodes that report it. */
const groupWarnings = (reports: readonly ReportedCheck[]): Pick<ComponentHealth, 'warnings'> => {
  const findings = groupFindings(
    reports.flatMap(({ warning, ...report }) => (warning ? { ...report, reason: warning } : [])),
  );
  return findings.length === 0 ? {} : { warnings: findings.map(({ cause }) => cause) };
};

type ComponentResult = Omit<ComponentHealth, 'name'>;

/** Returns the worst status of the findings, or `fallback` if there are none. */
const toComponentResult = (
  findings: readonly Finding[],
  fallback: Omit<ComponentResult, 'findings'>,
): ComponentResult =>
  findings.length === 0
    ? { ...fallback, findings: [] }
    : { status: worstStatus(findings.map(({ status }) => status)), detail: '', findings: [...findings] };

const asWarning = (finding: Finding): Finding => ({ ...finding, status: 'warning' });

/**
 * Returns the status of a component that has no findings.
 * @param requiredNodes the nodes whose report is needed
 */
const statusWithoutFindings = (
  reports: readonly ReportedCheck[],
  requiredNodes: readonly NodeView[],
): Omit<ComponentResult, 'findings'> => {
  const pendingReport = reports.find((report) => checkStatus(report) === 'unknown');
  if (pendingReport !== undefined)
    return { status: 'unknown', detail: `${pendingReport.reporter}: ${pendingReport.detail ?? 'no result'}` };
  const missingNodes = requiredNodes.filter(({ name }) => !reports.some(({ reporter }) => reporter === name));
  if (missingNodes.length > 0) {
    const hint = missingNodes.some(isResponding) ? ', which may be starting or stopping' : '';
    return {
      status: 'unknown',
      detail: `no report from ${formatNameList(missingNodes.map(({ name }) => name))}${hint}`,
    };
  }
  if (reports.length === 0) return { status: 'unknown', detail: 'no validator reports this check' };
  return { status: 'ok', detail: reports.find(({ detail }) => detail !== undefined)?.detail ?? '' };
};

// ── The components ──────────────────────────────────────────────────────────

const listValidators = ({ nodes }: ClusterView): readonly NodeView[] =>
  nodes.filter(({ role }) => role === 'validator');

const hasClusterTime = (view: ClusterView): boolean =>
  leaderOf(view).leader !== null && view.nodes.some(({ epoch }) => epoch?.synchronized === true);

const unavailableNodeFix = ({ name, process, tree }: NodeView): Fix => {
  const stoppedActor = tree && findStoppedChildren(tree).find(({ id }) => /\/(time|epoch)$/.test(id));
  if (tree !== undefined) return stoppedActor === undefined ? showLogFix(name) : startChildFix(stoppedActor.id);
  if (process === undefined)
    return {
      advice: `check its machine and network. If all validators have moved since it last ran, copy membership.json into its directory. Then run on that machine: sudo systemctl restart isochron@${name}`,
    };
  return process.status === 'stopped' ? startChildFix(name) : showLogFix(name);
};

/** Nodes report their parameters only while they read them from their files, and cannot compare them themselves. */
const unsignedParameterFindings = (view: ClusterView): readonly Finding[] => {
  const reports = collectReports(view, 'nodes').filter(({ parameters }) => parameters !== undefined);
  const differs = (name: string): boolean =>
    new Set(reports.map(({ parameters }) => JSON.stringify(parameters?.[name]))).size > 1;
  const names = Object.keys(reports[0]?.parameters ?? {}).filter(differs);
  if (names.length === 0) return [];
  const cause = `the nodes have different values of the parameters ${names.join(', ')}`;
  return [{ status: 'warning', cause, fix: { advice: 'sign one value for all nodes', command: ['upgrade'] } }];
};

const nodesHealth = (view: ClusterView, includeErrorCodes: boolean): ComponentResult => {
  const { nodes, hostPid, hostFailure } = view;
  const status = nodes.some(isResponding) ? 'warning' : 'failed';
  const partitionFix = { advice: 'repair the network; the sides then merge automatically', command: ['servers'] };
  const findings: Finding[] = [
    ...partitionProblems(view).map((cause): Finding => ({ status, cause, fix: partitionFix })),
    ...describeAbsentNodes(view, includeErrorCodes).map(
      ({ node, text }): Finding => ({ status, cause: text, fix: unavailableNodeFix(node) }),
    ),
    // A node's failed check is only a warning for the cluster, because the other nodes keep working.
    ...groupFindings(collectReports(view, 'nodes')).map(asWarning),
    ...unsignedParameterFindings(view),
    ...[view.undeliveredMembership, view.exposedKeys].filter((finding) => finding !== undefined),
  ];
  if (nodes.length === 0)
    findings.push({ status, cause: 'no nodes are known', fix: { advice: 'check the cluster', command: ['doctor'] } });
  // Report an unresponsive `isochron up` process here. The nodes keep running without it, so no other check fails.
  if (hostPid !== undefined && hostFailure !== undefined) {
    const cause = `isochron up (process ${hostPid}) is not responding, so failed nodes are not restarted`;
    findings.push({ status, cause, fix: showLogFix('host') });
  }
  // A process that keeps crashing is already a finding whenever it is down.
  const crashLoops = view.host === undefined ? [] : crashLoopsOf(view.host).map(({ text }) => text);
  const reports = collectReports(view, 'nodes').filter(({ name }) => ['jetstream', 'links', 'restarts'].includes(name));
  const warnings = [...crashLoops, ...(groupWarnings(reports).warnings ?? []), ...slowLinkNotices(view)];
  return {
    ...toComponentResult(findings, { status: 'ok', detail: allRespondingText(view) }),
    ...(warnings.length > 0 && { warnings }),
  };
};

const electionOrBeaconPattern = /\/(election|beacon)$/;

const strandedFix: Fix = { advice: 'if this persists, see "A device is stranded" in docs/troubleshooting.md' };

const timeHealth = (view: ClusterView): ComponentResult => {
  const { leader } = leaderOf(view);
  const status = hasClusterTime(view) ? 'warning' : 'failed';
  const compareEpochsFix = {
    advice: 'if this persists, compare the nodes and check their connections',
    command: ['epoch'],
  };
  const startValidatorFix = { advice: 'start a validator, or restore the connection to one', command: ['ps'] };
  const findings = [
    ...(leader === null ? [{ cause: 'no leader', fix: startValidatorFix }] : []),
    ...timeDisagreements(view).map(({ node, text }) => ({
      cause: text,
      fix: node.isStranded ? strandedFix : compareEpochsFix,
    })),
  ];
  // Stopped election and beacon actors are reported only if there is a time problem, which they probably caused.
  const stoppedActors =
    findings.length === 0 ? [] : view.nodes.flatMap(({ tree }) => (tree ? findStoppedChildren(tree) : []));
  const causes = stoppedActors
    .filter(({ id }) => electionOrBeaconPattern.test(id))
    .map(({ id, status: state }) => ({ cause: `${id} is ${state}`, fix: startChildFix(id) }));
  return toComponentResult(
    [...causes, ...findings].map((finding) => ({ ...finding, status })),
    { status: 'ok', detail: `synchronized with ${leader}` },
  );
};

const routesHealth = (view: ClusterView): ComponentResult => {
  const reports = collectReports(view, 'routes');
  const serverFindings = (view.host?.children ?? [])
    .filter(({ id, status }) => isNatsServer(id) && status !== 'running')
    .map(({ id, status }): Finding => {
      return {
        status: 'warning',
        cause: `${id} is ${status}`,
        fix: status === 'stopped' ? startChildFix(id) : showLogFix(id),
      };
    });
  const findings = [
    ...serverFindings,
    ...groupFindings(reports.filter(({ needsNewCa, routeSecret }) => routeSecret === undefined && !needsNewCa)),
    ...routeSecretFindings(readReports([...reports, ...collectReports(view, 'nodes')])),
  ];
  const routeReports = reports.filter(({ name }) => name === 'routes');
  return {
    ...toComponentResult(findings, statusWithoutFindings(routeReports, [])),
    ...groupWarnings(reports),
  };
};

/** Whether admission tokens can be issued. Failures are only warnings while at least one validator can sign. */
const tokensHealth = (view: ClusterView): ComponentResult => {
  const reports = collectReports(view, 'tokens');
  const signingReports = reports.filter(({ name }) => name === 'signing');
  const findings = groupFindings(reports);
  const fallback = hasClusterTime(view)
    ? statusWithoutFindings(signingReports, listValidators(view).filter(isResponding))
    : { status: 'unknown' as const, detail: 'tokens depend on the cluster time' };
  const warnings = [...new Set(reports.flatMap(({ warning }) => warning ?? []))];
  return {
    ...toComponentResult(signingReports.some(({ ready }) => ready) ? findings.map(asWarning) : findings, fallback),
    ...(warnings.length > 0 && { warnings }),
  };
};

const ledgerHealth = (view: ClusterView): ComponentResult => {
  const reports = collectReports(view, 'ledger');
  const validators = listValidators(view);
  const findings = [...groupFindings(reports)];
  // A validator that is not voting reports only a warning. Count those warnings to detect a lost quorum.
  const voterCount = validators.length - reports.filter((report) => checkStatus(report) === 'warning').length;
  const quorum = ledgerQuorum(validators.length);
  if (findings.length > 0 && voterCount < quorum) {
    const cause = `the ledger cannot commit blocks: it needs ${quorum} of ${validators.length} validators and only ${voterCount} are voting`;
    findings.unshift({ status: 'failed', cause, fix: { advice: 'resume voting', command: ['ledger', 'start'] } });
  }
  const fallback = hasClusterTime(view)
    ? statusWithoutFindings(reports, validators.filter(isResponding))
    : { status: 'unknown' as const, detail: 'no leader is proposing blocks' };
  return toComponentResult(findings, fallback);
};

/** Whether the holders of secret shares can fetch them. */
const deliveriesHealth = (view: ClusterView): ComponentResult => {
  const reports = collectReports(view, 'deliveries');
  // Only the validator that serves secret shares sets `detail`. If no report has it, any validator might hold the
  // shares, so a report from every validator is required.
  const isServed = reports.some(({ detail }) => detail !== undefined);
  const fallback = statusWithoutFindings(reports, isServed ? [] : listValidators(view));
  return toComponentResult(groupFindings(reports), { ...fallback, detail: fallback.detail || 'not in use' });
};

const clocksHealth = (view: ClusterView): ComponentResult => {
  const findings = findSkewedClocks(view).map(
    ({ name, offMs: offsetMs }): Finding => ({
      status: 'warning',
      cause: `${name}'s clock is ${formatClockOffset(offsetMs)} the others`,
      fix: { advice: 'set that clock, for example with: sudo timedatectl set-ntp true' },
    }),
  );
  return toComponentResult(
    findings,
    view.nodes.some(({ aheadMs }) => aheadMs !== undefined)
      ? { status: 'ok', detail: 'system clocks agree' }
      : { status: 'unknown', detail: 'no node has reported its clock' },
  );
};

const radiosHealth = (view: ClusterView): ComponentResult => {
  const reports = collectReports(view, 'radios');
  return toComponentResult(groupFindings(reports), statusWithoutFindings(reports, []));
};

const applicationHealth = (view: ClusterView): ComponentResult => {
  const reports = collectReports(view, 'application');
  return {
    ...toComponentResult(groupFindings(reports), statusWithoutFindings(reports, [])),
    ...groupWarnings(reports),
  };
};

const healthEvaluators: Readonly<
  Record<ComponentName, (view: ClusterView, includeErrorCodes: boolean) => ComponentResult>
> = {
  nodes: nodesHealth,
  time: timeHealth,
  routes: routesHealth,
  tokens: tokensHealth,
  ledger: ledgerHealth,
  deliveries: deliveriesHealth,
  clocks: clocksHealth,
  radios: radiosHealth,
  application: applicationHealth,
};

const groupByVersion = (nodes: readonly NodeView[]): HealthReport['versions'] => {
  const namesByVersion = new Map<string, string[]>();
  for (const { name, tree, version: relayedVersion = 'unknown' } of nodes) {
    const version = tree?.checks
      ? (tree.checks.find((check) => check.version)?.version ?? unreportedVersion)
      : relayedVersion;
    namesByVersion.set(version, [...(namesByVersion.get(version) ?? []), name]);
  }
  return Object.fromEntries(namesByVersion);
};

/**
 * Evaluates every component, and rates the cluster as healthy, degraded or down. `head` in the report is the leader.
 * @param includeErrorCodes whether causes include bus error codes
 */
export const healthReportOf = (view: ClusterView, includeErrorCodes = true): HealthReport => {
  const { cluster, nodes, atMs } = view;
  const components = componentNames
    .map((name) => ({ name, ...healthEvaluators[name](view, includeErrorCodes) }))
    .filter((component) => collectReports(view, component.name).length > 0 || isCoreComponent(component));
  // Cluster time does not depend on system clocks, so a wrong clock does not degrade the cluster.
  const isDegraded = components.some(({ name, findings }) => name !== 'clocks' && findings.length > 0);
  const { leader, term } = leaderOf(view);
  const referenceEpoch = nodes.find(({ name }) => name === leader)?.epoch ?? nodes.find(({ epoch }) => epoch)?.epoch;
  const healthIfSynchronized = isDegraded ? 'degraded' : 'healthy';
  return {
    cluster,
    health: hasClusterTime(view) ? healthIfSynchronized : 'down',
    head: leader,
    term,
    leadsMs: leaderTenureMs(view),
    ...(referenceEpoch === undefined ? { epoch: null, phase: null } : epochAndPhaseAt(referenceEpoch, atMs)),
    nodes: nodes.length,
    answering: nodes.filter(isResponding).length,
    synchronized: nodes.filter((node) => hasSynchronizedTime(view, node)).length,
    problems: components.flatMap(({ findings }) => findings.map(({ cause }) => cause)),
    components,
    settling: componentNames.some((name) => collectReports(view, name).some(({ status }) => status === 'unknown')),
    versions: groupByVersion(nodes),
    tolerance: toleranceOf({
      validatorCount: listValidators(view).length,
      responding: listValidators(view).flatMap((node) => (isResponding(node) ? node.name : [])),
      checks: componentNames.flatMap((name) => collectReports(view, name)),
    }),
  };
};

/** @param formatCommand converts a command's arguments into a line that can be pasted */
export const fixText = ({ advice, command }: Fix, formatCommand: (words: readonly string[]) => string): string =>
  command === undefined ? advice : `${advice}: ${formatCommand(command)}`;
