/** Checks the actor names given to `isochron logs`, because a misspelt name would look like an actor that is silent. */
import { askVerb } from '../../../bus/askVerb.ts';
import { flattenTree, parseActorAddress } from '../../../cluster/actorRouting.ts';
import { connectOperator } from '../../../cluster/connect.ts';
import { UnknownIdError } from '../../../cluster/errors.ts';
import { LogReader } from '../../../cluster/logs/logReader.ts';
import { IsochronError } from '../../../protocol/errors.ts';
import { type Context, interactiveTimeout } from '../../context.ts';

/** Lists a node's actors or, if it does not respond, all actors that a node can have. */
const listActorIds = async (context: Context, node: string): Promise<readonly string[]> => {
  try {
    const { bus } = await connectOperator(context);
    const tree = await askVerb(bus, node, 'supervisor.tree', {}, interactiveTimeout);
    return tree.children.flatMap(flattenTree).map(({ id }) => id);
  } catch (error) {
    if (!(error instanceof IsochronError)) throw error;
    const { nodeChildNames } = await import('../../../actors/nodeChildren.ts');
    return nodeChildNames.map((name) => `${node}/${name}`);
  }
};

/** @throws UnknownIdError if an actor neither exists nor appears in the logs in `folder` */
export const assertKnownActors = async (context: Context, folder: string, ids: readonly string[]): Promise<void> => {
  for (const { id, isBare, to } of ids.map(parseActorAddress)) {
    const reader = new LogReader(folder, { ids: [id], level: 'debug', sinceMs: Number.NEGATIVE_INFINITY });
    if (isBare || reader.read(1).length > 0) continue;
    const knownIds = await listActorIds(context, to);
    if (!knownIds.includes(id)) throw new UnknownIdError(id, knownIds);
  }
};
