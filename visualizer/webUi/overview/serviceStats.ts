/** Fetches the numbers of admission tokens and secret-share deliveries for the cluster overview. */
import { askVerb, type RequestSender } from '../../../bus/askVerb.ts';
import type { ClusterView } from '../../../cluster/status/view.ts';
import { IsochronError, ignoreIsochronError } from '../../../protocol/errors.ts';
import type { ComponentName } from '../../../protocol/health.ts';
import { countText, formatNumber } from '../text.ts';

export type ServiceStats = Partial<Record<ComponentName, string | undefined>>;

interface StatsRequest {
  readonly bus: RequestSender;
  readonly leader: string;
  /** Only operators may list tokens. */
  readonly isOperator: boolean;
  /**
   * A validator that already runs the delivery service. Others are not queried, because a request would load the
   * service.
   */
  readonly deliveryNode: string | undefined;
}

/** Finds a validator whose delivery service is in use, which is indicated by a passing health check with a `detail`. */
export const findDeliveryNode = ({ nodes }: ClusterView): string | undefined =>
  nodes.find(({ tree }) =>
    tree?.checks?.some(({ name, detail, status }) => name === 'deliveries' && detail !== undefined && !status),
  )?.name;

/** Fetches the counts. A count is omitted if its request fails, and the health report next to it gives the reason. */
export const fetchServiceStats = async (request: StatsRequest): Promise<ServiceStats> => {
  const { bus, leader, isOperator, deliveryNode } = request;
  const [tokens, deliveries] = await Promise.all([
    isOperator ? askVerb(bus, leader, 'mat.list', {}).catch(ignoreIsochronError) : undefined,
    deliveryNode === undefined ? undefined : listDeliveries(bus, deliveryNode).catch(ignoreIsochronError),
  ]);
  const validCount = tokens?.tokens.filter(({ revoked }) => !revoked).length ?? 0;
  return {
    tokens:
      tokens && (tokens.more ? `${formatNumber(validCount)}+ valid tokens` : countText(validCount, 'valid token')),
    deliveries: deliveries && countsText(deliveries.counts),
  };
};

/**
 * Lists deliveries, following a redirect if necessary. One validator stores all deliveries, and the others redirect to
 * it.
 */
const listDeliveries = (bus: RequestSender, node: string) =>
  askVerb(bus, node, 'delivery.list', { limit: 1 }).catch((error: unknown) => {
    const storageNode = error instanceof IsochronError && error.details.keeper;
    if (typeof storageNode !== 'string') throw error;
    return askVerb(bus, storageNode, 'delivery.list', { limit: 1 });
  });

/** Formats the counts, for example as `2 pending, 3 confirmed`. */
const countsText = (counts: Readonly<Record<string, number | undefined>>): string =>
  Object.entries(counts)
    .flatMap(([status, count = 0]) => (count > 0 ? `${formatNumber(count)} ${status.toLowerCase()}` : []))
    .join(', ') || 'None yet';
