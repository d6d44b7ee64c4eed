/** Resolves the address of keyed actors or a job pool. */
import { askVerb } from '../bus/requester.ts';
import { type ActorAddress, type Connection, findInTree, parseActorAddress } from '../cluster/actorRouting.ts';
import { interactiveTimeout } from './context.ts';

/**
 * Resolves an id to an address. The process name may be omitted, as in `order`, because every process that hosts the
 * actors gives the same reply.
 */
export const resolveKeyedAddress = async ({ bus, nodes }: Connection, text: string): Promise<ActorAddress> => {
  const address = parseActorAddress(text);
  if (!address.isBare || nodes.some(({ name }) => name === text)) return address;
  const ids = await Promise.all(
    nodes.map(async ({ name }) => {
      const id = `${name}/${text}`;
      // A process that does not respond is skipped, because any other host of the actors can serve the request.
      const tree = await askVerb(bus, name, 'supervisor.tree', {}, interactiveTimeout).catch(() => undefined);
      return findInTree(tree, id) === undefined ? [] : [id];
    }),
  );
  // If no process hosts the actors, the request goes to the first process, whose error lists the known actors.
  return parseActorAddress(ids.flat()[0] ?? `${nodes[0]?.name ?? 'host'}/${text}`);
};
