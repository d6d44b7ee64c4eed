/**
 * Resolves the namespace in which a definition (a named kind of actor) stores its data, so that two services on one
 * server can both have an actor named `cart`.
 *
 * An explicit `namespace` option always decides. Without one, keyed actors and durable jobs belong to the service with
 * the same tree name. A registry in the actors bucket maps tree names to namespaces. The first service has the empty
 * namespace, which is also where release 0.3 stored everything.
 *
 * Version 0.4 also treated processes as one service if most state and event names of their machines matched. That
 * heuristic remains only for registry entries that 0.4 or an earlier version left behind, so their data is still found.
 */
import { z } from 'zod';
import { utf8 } from '../../protocol/bytes.ts';
import type { Clock } from '../../timing/clock.ts';
import { type Broker, isBrokerFailure } from '../broker.ts';
import { retry } from '../retry.ts';
import { Bucket, escapeKeyPart } from './bucket.ts';
import { actorsBucket, qualifiedName } from './layout.ts';

export interface DefinitionIdentity {
  readonly broker: Broker;
  readonly clock: Clock;
  readonly cluster: string;
  /** The name of the definition. */
  readonly name: string;
  readonly namespace: string | undefined;
}

export interface KeyedIdentity extends DefinitionIdentity {
  /** The name of this process's supervision tree. */
  readonly tree: string;
  /** Whether this process runs the actors. A process that only sends to them joins the service that runs them. */
  readonly runsActors: boolean;
  /** The state and event names of the machine. */
  readonly words: readonly string[];
  /** Called once for each other service that has actors with the same name. */
  readonly onCollision: (otherServiceName: string, ownNamespace: string) => void;
}

const serviceSchema = z.object({
  namespace: z.string(),
  /** The names of the supervision trees that belong to the service. */
  trees: z.array(z.string()),
  /** The state and event names of the machine. */
  words: z.array(z.string()),
  /**
   * The name of the supervision tree that runs the actors. It is empty if only senders have registered. Release 0.4
   * omits it.
   */
  owner: z.string().optional(),
});
type Service = z.infer<typeof serviceSchema>;

const stateAndEventNamesMax = 500;
const registerTimeoutMs = 30_000;

const openRegistry = async ({ broker, cluster }: DefinitionIdentity): Promise<Bucket> => {
  await broker.createBucket(actorsBucket(cluster));
  return new Bucket(broker, actorsBucket(cluster));
};

/** Retries a registration after a conflicting write or a timeout. This is safe because each attempt rereads the key. */
const retryRegistration = <T>({ clock }: DefinitionIdentity, attempt: () => Promise<T>): Promise<T> =>
  retry(attempt, {
    clock,
    withinMs: registerTimeoutMs,
    isTransient: (error) => isBrokerFailure(error, 'conflict', 'timeout', 'unavailable'),
  });

/**
 * Returns the name of keyed actors, qualified with their namespace, and reports other services that use the same name.
 * `close` stops listening for services that start later.
 */
export const resolveKeyedName = async (identity: KeyedIdentity): Promise<{ name: string; close: () => void }> => {
  const { broker, cluster, name, tree, onCollision } = identity;
  const registry = await openRegistry(identity);
  const subject = `iso.v1.${cluster}.keyed.${name}.namesake`;
  const services =
    identity.namespace === undefined
      ? await retryRegistration(identity, () => registerService(registry, identity))
      : [];
  const namespace = identity.namespace ?? findService(services, identity)?.namespace ?? '';
  const reportedServiceNames = new Set([tree]);
  const reportCollision = (otherTree = '', otherNamespace = ''): void => {
    if (otherNamespace === namespace || reportedServiceNames.has(otherTree)) return;
    reportedServiceNames.add(otherTree);
    onCollision(otherTree, namespace);
  };
  for (const service of services) reportCollision(service.trees[0], service.namespace);
  const announcements = broker.subscribe(subject, ({ data }) =>
    reportCollision(...Buffer.from(data).toString().split(' ')),
  );
  broker.publish(subject, utf8(`${tree} ${namespace}`));
  return { name: qualifiedName(namespace, name), close: () => announcements.unsubscribe() };
};

/** Adds this process to the registry by compare-and-set, and returns all services that have actors of this name. */
const registerService = async (registry: Bucket, identity: KeyedIdentity): Promise<readonly Service[]> => {
  const key = `services.keyed.${escapeKeyPart(identity.name)}`;
  const entry = await registry.get(key);
  const storedJson = entry?.value && Buffer.from(entry.value).toString();
  const services = withService(storedJson ? z.array(serviceSchema).parse(JSON.parse(storedJson)) : [], identity);
  const text = JSON.stringify(services);
  if (text !== storedJson) await registry.put(key, utf8(text), entry?.revision ?? 0);
  return services;
};

/** Whether more than half of a machine's state and event names are among those of a registered service. */
const isSimilar = (stateAndEventNames: readonly string[], registeredNames: readonly string[]): boolean =>
  stateAndEventNames.length === 0 ||
  2 * stateAndEventNames.filter((word) => registeredNames.includes(word)).length > stateAndEventNames.length;

/** Finds this process's registry entry, preferring entries with its tree name and then those with a similar machine. */
const findService = (
  services: readonly Service[],
  { tree, words: machineNames, runsActors }: KeyedIdentity,
): Service | undefined => {
  const servicesWithSameName = services.filter(({ trees, owner }) =>
    runsActors && owner ? owner === tree : trees.includes(tree),
  );
  const joinableServices = services.filter(({ owner }) => !owner || !runsActors);
  const hasSimilarMachine = (service: Service): boolean => isSimilar(machineNames, service.words);
  return (
    servicesWithSameName.find(hasSimilarMachine) ??
    servicesWithSameName.find(({ owner }) => owner) ??
    joinableServices.find(hasSimilarMachine) ??
    servicesWithSameName[0]
  );
};

/** Returns the registry with this process's service added or updated. */
const withService = (services: readonly Service[], identity: KeyedIdentity): readonly Service[] => {
  const { tree, words: machineNames, runsActors } = identity;
  const owner = runsActors ? tree : '';
  const ownService = findService(services, identity);
  if (ownService === undefined) {
    const sanitizedTreeName = tree.replace(/[^\w-]/g, '-');
    const isTaken = services.some(({ namespace }) => namespace === sanitizedTreeName);
    const uniqueName = isTaken ? `${sanitizedTreeName}-${services.length}` : sanitizedTreeName;
    const namespace = services.length === 0 ? '' : uniqueName;
    return [...services, { namespace, trees: [tree], words: machineNames.slice(0, stateAndEventNamesMax), owner }];
  }
  const updatedService = {
    ...ownService,
    trees: [...new Set([...ownService.trees, tree])],
    words: [...new Set([...ownService.words, ...machineNames])].slice(0, stateAndEventNamesMax),
    ...(ownService.owner === '' && { owner }),
  };
  return services.map((service) => (service === ownService ? updatedService : service));
};

/**
 * Returns the qualified name of a singleton. Without an explicit namespace, all trees share it. Up to version 0.4,
 * singletons ignored the namespace, so the first namespace that finds state under the bare name adopts that state.
 */
export const resolveSingletonName = async (identity: DefinitionIdentity): Promise<string> => {
  const { name, namespace = '' } = identity;
  const registry = await openRegistry(identity);
  const key = escapeKeyPart(name);
  // Returns the namespace that uses the bare name, if any. The stored value is that namespace after an equals sign.
  const resolveBareNameOwner = async (): Promise<string | undefined> => {
    const entry = await registry.get(`${key}.namespace`);
    if (entry?.value !== undefined) return Buffer.from(entry.value).toString().slice(1);
    if (namespace !== '') {
      const hasOwnState = (await registry.get(`${qualifiedName(namespace, key)}.state`)) !== undefined;
      if (hasOwnState || (await registry.get(`${key}.state`)) === undefined) return undefined;
    }
    await registry.put(`${key}.namespace`, utf8(`=${namespace}`), entry?.revision ?? 0);
    return namespace;
  };
  return (await retryRegistration(identity, resolveBareNameOwner)) === namespace
    ? name
    : qualifiedName(namespace, name);
};
