/**
 * Service discovery (NATS ADR-32). A node replies to `$SRV.PING`, `$SRV.INFO` and `$SRV.STATS`, so that any NATS tool
 * can list its endpoints. findProcesses.ts is the client side.
 */
import type { CustomSubject } from './bus.ts';
import { checkCustomSubject, type Subjects, senderTokenPosition } from './subjects.ts';

/** The NATS service name under which every node registers. */
const serviceName = 'isochron';
/** The queue group for requests to `any`. This is the default name in ADR-32. */
export const validatorQueueGroup = 'q';
export const discoveryPrefix = '$SRV.';

export interface ServiceIdentity {
  readonly id: string;
  /** The application's version (SemVer). */
  readonly version: string;
  readonly description: string;
  readonly metadata: Readonly<Record<string, string>>;
  /** The start time in RFC 3339 format, in UTC. */
  readonly started: string;
}

/** An endpoint's counters since its creation. */
interface EndpointStats {
  requests: number;
  errors: number;
  lastError: string;
  processingNs: number;
}

/**
 * How a request is addressed: to this node (`direct`), to any ready validator (`any`), or to a `custom` subject.
 */
export type RequestRoute = 'direct' | 'any' | 'custom';

export interface Endpoint {
  readonly name: string;
  readonly subject: string;
  readonly queue: string;
  readonly metadata: Readonly<Record<string, string>>;
  readonly stats: EndpointStats;
}

const senderMetadata = { from: String(senderTokenPosition) };
export const discoveryKinds = ['PING', 'INFO', 'STATS'] as const;
type DiscoveryKind = (typeof discoveryKinds)[number];

/**
 * Creates the service discovery entry for one route of an RPC method.
 * @throws BusNameError
 */
export const createEndpoint = (
  route: RequestRoute,
  subjects: Subjects,
  verb: string,
  customSubject: CustomSubject = {},
): Endpoint => {
  const name = verb.replace('.', '-');
  const summary = customSubject.summary === undefined ? {} : { summary: customSubject.summary };
  const stats = { requests: 0, errors: 0, lastError: '', processingNs: 0 };
  switch (route) {
    case 'direct':
      return {
        name,
        subject: `${subjects.requestPrefix}*.${verb}`,
        queue: '',
        metadata: { ...senderMetadata, ...summary },
        stats,
      };
    case 'any': {
      const subject = `${subjects.anyRequestPrefix}*.${verb}`;
      return { name: `${name}-any`, subject, queue: validatorQueueGroup, metadata: senderMetadata, stats };
    }
    case 'custom': {
      // The queue group load-balances requests across all processes that serve this subject.
      const subject = checkCustomSubject(customSubject.subject ?? '');
      return { name: `${name}-own`, subject, queue: validatorQueueGroup, metadata: summary, stats };
    }
  }
};

/** Parses `$SRV.<kind>[.<name>[.<id>]]`. Returns undefined if the subject is invalid or addresses another service. */
export const parseDiscoveryKind = (subject: string, id: string): DiscoveryKind | undefined => {
  const [root, kind, name, instance, ...rest] = subject.split('.');
  if (`${root}.` !== discoveryPrefix || rest.length > 0) return undefined;
  if (name !== undefined && name !== serviceName) return undefined;
  if (instance !== undefined && instance !== id) return undefined;
  return discoveryKinds.find((candidate) => candidate === kind);
};

/** Builds the reply in the format of ADR-32. */
export const discoveryReply = (
  kind: DiscoveryKind,
  service: ServiceIdentity,
  endpoints: readonly Endpoint[],
): object => {
  const { description, started, ...identity } = service;
  const reply = { type: `io.nats.micro.v1.${kind.toLowerCase()}_response`, name: serviceName, ...identity };
  switch (kind) {
    case 'PING':
      return reply;
    case 'INFO':
      return {
        ...reply,
        description,
        endpoints: endpoints.map((endpoint) => ({ ...endpointInfo(endpoint), metadata: endpoint.metadata })),
      };
    case 'STATS':
      return {
        ...reply,
        started,
        endpoints: endpoints.map((endpoint) => ({ ...endpointInfo(endpoint), ...formatStats(endpoint.stats) })),
      };
  }
};

const endpointInfo = ({ name, subject, queue }: Endpoint): object => ({ name, subject, queue_group: queue });

const formatStats = ({ requests, errors, lastError, processingNs }: EndpointStats): object => ({
  num_requests: requests,
  num_errors: errors,
  last_error: lastError,
  processing_time: Math.round(processingNs),
  average_processing_time: requests === 0 ? 0 : Math.round(processingNs / requests),
});
