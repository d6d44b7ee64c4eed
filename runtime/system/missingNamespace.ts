/**
 * Warns about shared actors on NATS that nothing separates from other services. Without `namespace`, services are told
 * apart by the names of their trees, and `createSystem({ children })` gives every tree the same name.
 */
import { warnOnce } from '../options/warnings.ts';
import { type ChildDefinition, leafChildrenOf, type SupervisorDefinition, supervisor } from '../supervisor/tree.ts';

type NamespaceOptions = Readonly<Partial<Record<'nats' | 'namespace' | 'world', unknown>>>;

export const findChildWithoutNamespace = (
  child: ChildDefinition,
  { nats, namespace, world }: NamespaceOptions,
): ChildDefinition | undefined => {
  if (nats === undefined || namespace !== undefined || world !== undefined) return undefined;
  return leafChildrenOf(child).find(
    ({ kind, definition }) => kind === 'program' && (definition.hasKeys === true || definition.isSingleton === true),
  );
};

export const warnIfNamespaceMissing = (defaultTree: SupervisorDefinition, options: NamespaceOptions): void => {
  const sharedChild = findChildWithoutNamespace(supervisor(defaultTree), options);
  if (sharedChild === undefined) return;
  warnOnce(
    'ISOCHRON_NO_NAMESPACE',
    `'${sharedChild.definition.name}'`,
    "has no `namespace`, so an unrelated service on these NATS servers that uses the same name can share its data. Pass `namespace` to createSystem. To keep the data that is already stored, pass '', or the namespace in the log event name_shared if there is one.",
  );
};
