/**
 * The cluster health as one node sees it, for `status` and `doctor` on that node's machine. A node directory has no
 * operator key, so the node gathers the view with its own credentials.
 */
import { clockFact, membersFact } from '../../actors/facts.ts';
import type { ServedNode } from '../../actors/service/methods.ts';
import type { Bus } from '../../bus/bus.ts';
import { BusUnavailableError } from '../../bus/errors.ts';
import { toHex } from '../../protocol/bytes.ts';
import { IsochronError } from '../../protocol/errors.ts';
import { isCoreComponent, type LocalHealthReport } from '../../protocol/health.ts';
import type { Clock } from '../../timing/clock.ts';
import { Gatherer, gatherTimeoutMsDefault } from '../status/gather.ts';
import { healthReportOf } from '../status/health.ts';
import { offlineCode } from '../status/view.ts';

/** A validator's replies are about as large as this many clock calibrations, whose duration the node knows. */
const calibrationsPerReport = 4;

export const gatherHealthReport = async (node: ServedNode, clock: Clock): Promise<LocalHealthReport> => {
  const { askOwnNode, bus, facts, identity } = node;
  // A node may not read another node's supervision tree, so that request is replaced with `health.get`.
  const ask: Bus['ask'] = async (to, verb, request, options) => {
    if (to === identity.name) return askOwnNode(verb, request);
    try {
      // Fails at once while disconnected. The request would otherwise time out, and the other node would be blamed.
      if (bus.status().type !== 'connected') throw new BusUnavailableError('this node has no NATS connection');
      return await bus.ask(to, verb === 'supervisor.tree' ? 'health.get' : verb, request, options);
    } catch (error) {
      throw error instanceof BusUnavailableError ? new IsochronError(offlineCode, 503, error.message) : error;
    }
  };
  const members = facts.get(membersFact)?.all.map(({ name, role }) => ({ name, role })) ?? [];
  const ownMember = { name: identity.name, role: identity.role === 'validator' ? 'validator' : 'device' } as const;
  const listNodes = async () => (members.some(({ name }) => name === ownMember.name) ? members : [ownMember]);
  const hash = facts.get(membersFact)?.hash;
  const membershipHash = hash && toHex(hash);
  // On a narrow link, the validators' replies queue behind each other.
  const validatorCount = members.filter(({ role }) => role === 'validator').length;
  const timeoutMs =
    gatherTimeoutMsDefault + calibrationsPerReport * validatorCount * (facts.get(clockFact)?.rttMs ?? 0);
  const gatherer = new Gatherer({
    bus: { ask, cluster: bus.cluster },
    clock,
    find: listNodes,
    membershipHash,
    timeoutMs,
  });
  const selection = { trees: true, elections: true, summarizesDevices: true, focus: identity.name };
  const report = healthReportOf(await gatherer.gather(selection));
  return {
    ...report,
    components: report.components.filter(isCoreComponent),
    optionalComponents: report.components.filter((component) => !isCoreComponent(component)),
  };
};
