/** Accepts the id under which the log and the web UI name one keyed actor, such as `shop/order/A-13`. */
import { type Connection, findActors } from '../../../cluster/actorRouting.ts';
import { ignoreIsochronError } from '../../../protocol/errors.ts';
import { resolveIdPart } from '../../../runtime/durable/record.ts';

/** Splits `[<process>/]<name>/<key>`. Any other id, such as a path through supervisors, is returned unchanged. */
export const splitKeyedId = async (
  connection: Connection,
  text: string,
): Promise<{ readonly id: string; readonly key?: string }> => {
  const segments = text.split('/');
  const node = connection.nodes.find(({ name }) => name === segments[0]);
  const [name = '', ...keyParts] = segments.slice(node === undefined ? 0 : 1);
  if (keyParts.length === 0 || (node === undefined && !connection.isApplication)) return { id: text };
  // If the lookup fails, the command reports the id as the user typed it.
  const found = await findActors(node === undefined ? connection : { ...connection, nodes: [node] }, name).catch(
    ignoreIsochronError,
  );
  if (found?.actors[0].hasKeys !== true) return { id: text };
  return { id: node === undefined ? name : `${node.name}/${name}`, key: resolveIdPart(name, keyParts.join('/')).key };
};
