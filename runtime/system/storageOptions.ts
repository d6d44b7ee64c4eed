/** Refuses durable children whose `store` or `namespace` is missing, often because an environment variable is not set. */
import type { SharedDefinition } from '../../storage/distributed/formerNamespaces.ts';
import { legacyServiceSignature } from '../durable/keyed/compat.ts';
import { withBroker } from '../durable/openStorage.ts';
import { DefinitionError } from '../options/definitionError.ts';
import { type ChildDefinition, childNameOf, leafChildrenOf } from '../supervisor/tree.ts';
import type { World } from '../world/world.ts';
import type { CreateSystemOptions } from './createSystemOptions.ts';

/** A system with a custom World, such as a cluster node, takes its storage from that World and is never refused. */
export type StorageOptions = Pick<CreateSystemOptions, 'tree' | 'store' | 'nats' | 'namespace' | 'world'>;

/** Lists the keyed definitions, durable job pools and singletons of a subtree, which are on NATS if it is used. */
export const sharedDefinitionsOf = (subtree: ChildDefinition): readonly SharedDefinition[] =>
  leafChildrenOf(subtree).flatMap((child): SharedDefinition[] => {
    if (child.kind !== 'program') return [];
    const { isSingleton, hasKeys, keyedActor } = child.definition;
    const name = childNameOf(child);
    if (isSingleton) return [{ kind: 'singleton', name }];
    return hasKeys ? [{ kind: 'keyed', name, words: keyedActor && legacyServiceSignature(keyedActor.machine) }] : [];
  });

/** @throws DefinitionError if a child of the subtree would lose its state when the process exits */
export const checkHasStore = (subtree: ChildDefinition, { store, nats, world }: StorageOptions): void => {
  if (store || world !== undefined) return;
  const plainActor = leafChildrenOf(subtree).find(({ kind, definition }) => kind === 'actor' && definition.durable);
  const sharedName = nats === undefined ? sharedDefinitionsOf(subtree)[0]?.name : undefined;
  const name = plainActor === undefined ? sharedName : childNameOf(plainActor);
  if (name === undefined) return;
  const reason = nats === undefined ? '' : ', and NATS stores only keyed actors, singletons and durable jobs';
  throw new DefinitionError(
    'createSystem',
    'store',
    `is missing, but '${name}' is durable${reason}. Pass the path of a SQLite file, as in store: 'app.db', or store: ':memory:' to discard its state when the process exits`,
  );
};

export const lacksNamespace = (subtree: ChildDefinition, { nats, namespace, world }: StorageOptions): boolean =>
  nats !== undefined && namespace === undefined && world === undefined && sharedDefinitionsOf(subtree).length > 0;

export const missingNamespaceError = (advice: string): DefinitionError =>
  new DefinitionError(
    'createSystem',
    'namespace',
    `is missing, which separates this application's data from that of others on the NATS server. ${advice}`,
  );

/**
 * Reads from the server which namespace keeps the stored data of the subtree.
 * @throws the DefinitionError that names it, or the errors of the connection
 */
export const refuseMissingNamespace = async (subtree: ChildDefinition, tree: string, world: World): Promise<never> => {
  const { adviseNamespace } = await import('../../storage/distributed/namespaces.ts');
  const service = { tree, definitions: sharedDefinitionsOf(subtree) };
  const { clock, bus } = world;
  const advice = await withBroker(world, (broker) => adviseNamespace({ broker, clock, cluster: bus.cluster }, service));
  throw missingNamespaceError(advice);
};
