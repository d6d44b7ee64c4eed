/**
 * The supervisor of an application's actors on a node. It is a bulkhead: it restarts its children with backoff for as
 * long as they fail, and is itself restarted in the same way, without using the restart budget of the node's root.
 */
import { toHex } from '../../protocol/bytes.ts';
import type { Member } from '../../protocol/membership/types.ts';
import { DefinitionError } from '../../runtime/options/definitionError.ts';
import { defineSupervisor } from '../../runtime/supervisor/defineSupervisor.ts';
import {
  type ChildDefinition,
  isBulkheadKey,
  retriesFirstStartKey,
  subtreeNamesOf,
  supervisor,
} from '../../runtime/supervisor/tree.ts';
import { type NodeChildName, nodeChildNames } from '../nodeChildren.ts';
import type { NodeChildren } from './api.ts';

export const applicationSupervisorName = 'app' satisfies NodeChildName;

/**
 * The names of a node's built-in children, which an application must not use. Every name is reserved on every node,
 * because some children are added only after the node has started.
 */
export const builtInNames: ReadonlySet<string> = new Set(nodeChildNames);

/**
 * Returns the supervisor of the application's children for one node, or undefined if it has none.
 * @throws DefinitionError, or any error of `listChildren`
 */
export const defineApplication = (
  listChildren: NodeChildren,
  { name, role, mac }: Pick<Member, 'name' | 'role' | 'mac'>,
): ChildDefinition | undefined => {
  if (role === 'client') return undefined;
  const children = listChildren({ name, role, mac: toHex(mac) });
  if (!Array.isArray(children))
    throw new DefinitionError(applicationSupervisorName, 'children', 'must return a list, such as [actor(door)]');
  if (children.length === 0) return undefined;
  const definition = defineSupervisor({
    name: applicationSupervisorName,
    strategy: 'one_for_one',
    intensity: Number.MAX_SAFE_INTEGER,
    children,
  });
  const reservedName = children.flatMap(subtreeNamesOf).find((childName) => builtInNames.has(childName));
  if (reservedName !== undefined)
    throw new DefinitionError(
      applicationSupervisorName,
      'children',
      `must not use the built-in name '${reservedName}'`,
    );
  return supervisor({ ...definition, [retriesFirstStartKey]: true, [isBulkheadKey]: true });
};
