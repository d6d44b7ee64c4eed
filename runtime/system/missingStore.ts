/**
 * Warns about durable actors that have no store, which usually means that an environment variable with its path is not
 * set.
 */
import { warnOnce } from '../options/warnings.ts';
import { type ChildDefinition, leafChildrenOf } from '../supervisor/tree.ts';

/** The options of `createSystem` that determine where state is stored. */
export type SystemStorageOptions = Readonly<Partial<Record<'store' | 'nats' | 'world', unknown>>>;

export const findChildWithoutStore = (
  child: ChildDefinition,
  { store, nats, world }: SystemStorageOptions,
): ChildDefinition | undefined => {
  if (store !== undefined || world !== undefined) return undefined;
  const needsStore = ({ kind, definition }: ChildDefinition): boolean => {
    if (kind === 'actor') return definition.durable !== undefined;
    return kind === 'program' && nats === undefined && (definition.hasKeys === true || definition.isSingleton === true);
  };
  return leafChildrenOf(child).find(needsStore);
};

export const warnIfStoreMissing = (child: ChildDefinition, options: SystemStorageOptions): void => {
  const durableChild = findChildWithoutStore(child, options);
  if (durableChild === undefined) return;
  warnOnce(
    'ISOCHRON_NO_STORE',
    durableChild.definition.name,
    "is durable, but createSystem has no `store`, so its state is lost when the process exits. Pass the path of a SQLite file, or store: ':memory:' if that is intended",
  );
};
