/**
 * Resolves the name under which a definition (a named kind of actor) stores its data, so that two services on one
 * server can both have an actor named `cart`. That is normally the name within the service's namespace.
 *
 * Data that a service stored before it had a namespace (`formerNamespaces.ts`) is never moved, because older processes
 * may still be using it. A namespace that was assigned to the service *adopts* that data where it is, and a namespace
 * that would hide it is refused. The first start records these decisions as *claims*, so that they do not depend on the
 * tree's name any longer.
 */
import { fromUtf8, utf8 } from '../../protocol/bytes.ts';
import { IsochronError } from '../../protocol/errors.ts';
import type { Clock } from '../../timing/clock.ts';
import { type Broker, isBrokerFailure } from '../broker.ts';
import { parseLegacyStream } from '../commitLog/legacyStreams.ts';
import { checkCanRunKeyedActors, registeredStates } from '../commitLog/registry.ts';
import { hasLocalData } from '../embedded/storedItems.ts';
import { retry } from '../retry.ts';
import type { Store } from '../store.ts';
import { Bucket } from './bucket.ts';
import { type Claim, isSameDefinition, readClaims } from './claims.ts';
import {
  type FormerUse,
  findAssignedTrees,
  findFormerUse,
  type SharedDefinition,
  singletonOwnerKey,
} from './formerNamespaces.ts';
import { actorsBucket, namespaceOf, qualifiedName, withoutNamespace } from './layout.ts';
import { inboxStream, stateKey } from './singleton/singletonRecord.ts';

/** An application's identity on a broker. */
export interface Service {
  /** The name of the service's root supervisor. */
  readonly tree: string;
  readonly namespace: string;
  /** The shared definitions with which its tree starts. */
  readonly definitions: readonly SharedDefinition[];
}

export interface Server {
  readonly broker: Broker;
  readonly clock: Clock;
  readonly cluster: string;
}

/** `createSystem({ children })` gives this name to every tree, so it does not identify a service. */
const defaultTreeName = 'root';
const registerTimeoutMs = 30_000;

const bucketOf = ({ broker, cluster }: Server): Bucket => new Bucket(broker, actorsBucket(cluster));

/** Returns the namespaces that hold data of a definition, as a function of that definition. */
const listStoredNamespaces = async ({ broker, cluster }: Server) => {
  const streams = await broker.streamNames();
  const inboxPrefix = inboxStream({ cluster, name: '' });
  const legacyStreams = streams.flatMap((stream) => parseLegacyStream(cluster, stream) ?? []);
  const names = {
    keyed: [
      ...(await registeredStates(broker, cluster)).keys(),
      ...legacyStreams.flatMap(({ kind, actor }) => (kind === 'record' ? actor : [])),
    ],
    singleton: streams.flatMap((stream) => (stream.startsWith(inboxPrefix) ? stream.slice(inboxPrefix.length) : [])),
  };
  return ({ kind, name }: SharedDefinition): readonly string[] =>
    names[kind].filter((stored) => withoutNamespace(stored) === name).map(namespaceOf);
};

/** Reads where a tree stored each definition before it had a namespace. */
const readFormerUses = async (server: Server, { tree, definitions }: Omit<Service, 'namespace'>) => {
  const uses = await Promise.all(
    definitions.map(async (each) => ({ ...each, ...(await findFormerUse(bucketOf(server), tree, each)) })),
  );
  const keyedUses = uses.filter(({ kind }) => kind === 'keyed');
  // A singleton may be any tree's, but not that of a tree whose keyed definitions only other trees have used.
  const isNewTree = keyedUses.some(({ others }) => others.length > 0) && !keyedUses.some(hasFormerData);
  return isNewTree ? [] : uses.filter(hasFormerData);
};

const hasFormerData = <Use extends FormerUse>(use: Use): use is Use & { readonly namespace: string } =>
  use.namespace !== undefined;

/** An assigned namespace adopts the data in the empty one, so it keeps everything. */
const namespaceThatKeeps = (uses: readonly { readonly namespace: string }[]): string =>
  uses.find(({ namespace }) => namespace !== '')?.namespace ?? '';

/** Tells an application without a namespace which value to pass. */
export const adviseNamespace = async (server: Server, service: Omit<Service, 'namespace'>): Promise<string> => {
  const uses = await readFormerUses(server, service);
  const newService = 'a name of its own, which is the same in all its processes';
  const candidates =
    uses.length > 0 ? [namespaceThatKeeps(uses)] : service.definitions.flatMap(await listStoredNamespaces(server));
  const values = [...new Set(candidates)].map((namespace) => `namespace: '${namespace}'`).join(' or ');
  if (values === '') return `Nothing is stored for these actors yet, so give the application ${newService}`;
  return uses.length > 0
    ? `To keep the actors that this application has stored, pass ${values}. Only a new application needs ${newService}`
    : `If this is a new application, give it ${newService}. If it has stored actors, they need ${values}`;
};

class NamespaceHidesDataError extends IsochronError {
  constructor({ tree, namespace }: Service, { kind, name }: SharedDefinition, keeping: string) {
    const newName = kind === 'keyed' ? `its root supervisor a name other than '${tree}'` : 'the singleton another name';
    const message =
      `the namespace '${namespace}' would hide the stored data of '${name}'. To keep it, pass namespace: '${keeping}' ` +
      `to createSystem. If that data belongs to another application, give ${newName}`;
    super('NAMESPACE_HIDES_DATA', 409, message, { details: { actor: name, namespace: keeping } });
  }
}

class NatsHidesDataError extends IsochronError {
  constructor({ namespace }: Service, { name }: SharedDefinition) {
    const message =
      `\`store\` holds the data of '${name}', which would start empty on NATS. Stop the application, and move the data with ` +
      `"isochron backup FILE --from STORE" and "isochron restore FILE NATS_URL${namespace && ` --namespace '${namespace}'`}" (docs/scaling.md). ` +
      'To start empty instead, omit `store` or pass a new file';
    super('NATS_HIDES_DATA', 409, message, { details: { actor: name } });
  }
}

/**
 * Decides where each of the service's definitions with former data is stored.
 * @throws NamespaceHidesDataError
 */
const planClaims = async (server: Server, service: Service, claims: readonly Claim[]): Promise<readonly Claim[]> => {
  const { tree, namespace } = service;
  const uses = await readFormerUses(server, service);
  const assignedTrees = await findAssignedTrees(bucketOf(server), namespace);
  const storedNamespacesOf = await listStoredNamespaces(server);
  const isUpgraded = claims.some((claim) => claim.namespace === namespace);
  const decide = (use: (typeof uses)[number]): string | undefined => {
    if (use.namespace === namespace) return namespace;
    if (use.others.includes(namespace)) return undefined;
    // The service has already run with this namespace.
    if (storedNamespacesOf(use).includes(namespace)) return namespace;
    const isClaimed = claims.some((claim) => isSameDefinition(claim, use) && claim.storedIn === use.namespace);
    if (use.kind === 'keyed') {
      if (assignedTrees.includes(tree)) return use.namespace;
      return isClaimed && tree === defaultTreeName ? namespace : undefined;
    }
    // Services that have shared a singleton continue to do so, but one that is added after the upgrade is separate.
    if (assignedTrees.length > 0 && !(isClaimed && isUpgraded)) return use.namespace;
    return isClaimed ? namespace : undefined;
  };
  return uses.map((use) => {
    const storedIn = decide(use);
    if (storedIn === undefined) throw new NamespaceHidesDataError(service, use, namespaceThatKeeps(uses));
    return { namespace, kind: use.kind, name: use.name, storedIn };
  });
};

/** Returns the namespace that holds a definition's data, and records the service's claims if it has former data. */
const resolveNamespace = async (server: Server, service: Service, definition: SharedDefinition): Promise<string> => {
  const { tree, namespace } = service;
  const bucket = bucketOf(server);
  const { claims, add } = await readClaims(bucket);
  const use = await findFormerUse(bucket, tree, definition);
  const isOwn = (claim: Claim): boolean => claim.namespace === namespace && isSameDefinition(claim, definition);
  const knownClaim = claims.find(isOwn);
  // A claim is of no use to a tree that asks for the namespace of another service, which `planClaims` refuses.
  const isSettled = knownClaim !== undefined && !use.others.includes(namespace);
  if (isSettled || !hasFormerData(use)) return knownClaim?.storedIn ?? namespace;
  const definitions = [definition, ...service.definitions.filter((other) => !isSameDefinition(other, definition))];
  const newClaims = await planClaims(server, { ...service, definitions }, claims);
  await add(newClaims).catch((error: unknown) => {
    // A full server must not prevent a start that could free space. The next start decides again.
    if (!isBrokerFailure(error, 'full')) throw error;
  });
  return newClaims.find(isOwn)?.storedIn ?? namespace;
};

/**
 * Returns whether a singleton's unqualified name belongs to this namespace. Version 0.4 and backups record no owner, so
 * the first namespace that finds state under that name becomes the owner.
 */
const ownsUnqualifiedName = async (server: Server, name: string, namespace: string): Promise<boolean> => {
  const bucket = bucketOf(server);
  const entry = await bucket.get(singletonOwnerKey(name));
  if (entry?.value !== undefined) return fromUtf8(entry.value) === `=${namespace}`;
  const hasState = async (stored: string) => (await bucket.get(stateKey({ ...server, name: stored }))) !== undefined;
  if (namespace !== '' && ((await hasState(qualifiedName(namespace, name))) || !(await hasState(name)))) return false;
  await bucket.put(singletonOwnerKey(name), utf8(`=${namespace}`), entry?.revision ?? 0);
  return true;
};

/** Lets release 0.10 find an adopted singleton after a rollback, whether or not the application keeps its namespace. */
const recordSingletonOwner = async (server: Server, name: string, namespace: string): Promise<void> => {
  const entry = await bucketOf(server).get(singletonOwnerKey(name));
  if (entry?.value !== undefined && fromUtf8(entry.value) === '=')
    await bucketOf(server).put(singletonOwnerKey(name), utf8(`=${namespace}`), entry.revision);
};

/**
 * Returns a definition's name, qualified with the namespace that holds its data.
 * @param service is undefined on a cluster node, whose actors have no namespace
 * @param localStore the store that held the definition's data if the application ran without NATS
 * @throws NamespaceHidesDataError, NatsHidesDataError, BrokerError
 */
export const resolveStoredName = async (
  server: Server,
  service: Service | undefined,
  definition: SharedDefinition,
  localStore: Store,
): Promise<string> => {
  const { kind, name } = definition;
  // Every definition checks all keyed ones, so that a refused application starts none of its actors.
  const keyedNames = (service?.definitions ?? []).flatMap((each) =>
    each.kind === 'keyed' ? qualifiedName(service?.namespace ?? '', each.name) : [],
  );
  await checkCanRunKeyedActors(server.broker, server.cluster, keyedNames);
  await server.broker.createBucket(actorsBucket(server.cluster));
  // An attempt can be repeated after a conflicting write or a timeout, because it rereads everything.
  const attempt = async (): Promise<string> => {
    const isOwner = kind === 'singleton' && (await ownsUnqualifiedName(server, name, service?.namespace ?? ''));
    if (service === undefined || (isOwner && service.namespace !== '')) return name;
    const storedIn = await resolveNamespace(server, service, definition);
    if (hasLocalData(localStore, definition) && !(await listStoredNamespaces(server))(definition).includes(storedIn))
      throw new NatsHidesDataError(service, definition);
    if (kind === 'singleton' && storedIn !== service.namespace)
      await recordSingletonOwner(server, name, service.namespace);
    return qualifiedName(storedIn, name);
  };
  return retry(attempt, {
    clock: server.clock,
    withinMs: registerTimeoutMs,
    isTransient: (error) => isBrokerFailure(error, 'conflict', 'timeout', 'unavailable'),
  });
};
