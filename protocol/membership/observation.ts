/**
 * What is known about a cluster when a membership change is planned, or when its remaining steps are derived. An absent
 * field means "unknown", never "no". `cluster/membership/reports.ts` alone fills in what the nodes report.
 */
import type { ParameterSource } from './signedParameters.ts';
import type { Snapshot } from './types.ts';

export interface ServerAddress {
  /** The validator that runs the server. */
  readonly name: string;
  readonly url: string;
}

/** What a cluster directory shows about the layout. It is plain data, which the web UI receives from its server. */
export interface Site {
  /** The validators' servers in `isochron.json`, whose addresses the membership may omit. A shared server is not listed. */
  readonly configuredServers: readonly ServerAddress[];
  /** The nodes that run from the directory, which keeps their data after they have left. */
  readonly localNames: readonly string[];
  /** Whether all servers have loopback addresses. */
  readonly isLoopback: boolean;
}

/** Where the JetStream data is, according to the validators that have observed it for the current membership. */
export interface StorageReport {
  /** The validators that may have the only copy of some data. */
  readonly soleHolders: readonly string[];
  /** The validators whose servers can take replicas. */
  readonly working: readonly string[];
  /** The validators whose servers work together with another one, which can take over their data. */
  readonly connected: readonly string[];
  /** Whether the storage is in service, which the servers of a restored backup never are. */
  readonly isWorking: boolean;
  /** Whether only `isochron up` has reported. */
  readonly isFromHost: boolean;
  /** The version that the nats-servers lack for shrinking to one server, or null if they are recent enough. */
  readonly missingVersion: string | null;
}

export interface Reports {
  /** The validators that have responded. Any other one may be down, or only cut off. */
  readonly responding?: readonly string[] | undefined;
  /** Whether `isochron up` runs the local nodes. */
  readonly isHosted?: boolean | undefined;
  /** Whether the validators use a shared server, which they still do between `upgrade --own-servers` and their restart. */
  readonly sharesServer?: boolean | undefined;
  readonly storage?: StorageReport | undefined;
  /** Whether every replica is where the current membership needs it. */
  readonly isSettled?: boolean | undefined;
  /** The validators that have confirmed that they store no secret shares. */
  readonly withoutSecrets?: readonly string[] | undefined;
  /** Whether the nodes run an application, and therefore have actors to lose. */
  readonly hasApplication?: boolean | undefined;
  /** The listed members whose revocation a rebuilt cluster has inherited. */
  readonly revokedMembers?: readonly string[] | undefined;
}

export interface Observation extends Site, Reports {
  /** The token threshold according to a node or a share file. A membership records it only once the key was replaced. */
  readonly threshold?: number | undefined;
  /** Whether the signer can decrypt the current route secret. */
  readonly knowsRouteSecret?: boolean | undefined;
  /** The addresses in the directory's `server.json` files. */
  readonly savedServers?: readonly ServerAddress[] | undefined;
  /** The cluster directory's parameters, and the membership that it has stored. */
  readonly directory?: { readonly file: ParameterSource; readonly stored: Pick<Snapshot, 'settings'> } | undefined;
  /** The highest rank in the backup from which the directory was restored, while no validator has confirmed it. */
  readonly restoredRank?: number | undefined;
  readonly hasSystemKey?: boolean | undefined;
  /** What a search at the validators' addresses has found before a rebuild. */
  readonly survivor?: 'validator' | 'server' | undefined;
}

export const configuredNamesOf = ({ configuredServers }: Site): readonly string[] =>
  configuredServers.map(({ name }) => name);

/** Whether the cluster runs from its directory, so that a removal takes no secret anywhere. */
export const isLocalCluster = ({ isLoopback, localNames }: Site, validatorNames: readonly string[]): boolean =>
  isLoopback || validatorNames.some((name) => localNames.includes(name));
