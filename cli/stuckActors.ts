/** Counts the unreadable actors and the stored dead letters of running applications, for `isochron status`. */
import { askVerb } from '../bus/requester.ts';
import { commandText } from '../cluster/commandText.ts';
import type { Connection } from '../cluster/connect.ts';
import { errorText } from '../protocol/errors.ts';
import type { TreeNode } from '../protocol/supervisor/verbs.ts';
import { count } from './render/text.ts';

export interface StuckActors {
  /** The child that was queried. All processes with that child share its actors. */
  readonly id: string;
  /** It is null if the process cannot count them. */
  readonly unreadable: number | null;
  readonly deadLetters: number | null;
  /** Why a count is missing. */
  readonly error?: string;
}

/** The first query of a process reads all its records. */
const scanTimeout = { timeoutMs: 15_000 };

const durableChildrenOf = (node: TreeNode): readonly TreeNode[] => [
  ...(node.status === 'running' && (node.hasKeys || node.isSingleton) ? [node] : []),
  ...node.children.flatMap(durableChildrenOf),
];

const countIn = async ({ bus }: Pick<Connection, 'bus'>, { id, hasKeys }: TreeNode): Promise<StuckActors> => {
  const process = id.slice(0, id.indexOf('/'));
  let deadLetters: number | null = null;
  try {
    deadLetters = (await askVerb(bus, process, 'actor.letters', { id, limit: 1 }, scanTimeout)).total;
    if (!hasKeys) return { id, unreadable: 0, deadLetters };
    const { statuses } = await askVerb(bus, process, 'actor.keys', { id, limit: 1, details: true }, scanTimeout);
    return { id, unreadable: statuses?.unreadable ?? null, deadLetters };
  } catch (error) {
    return { id, unreadable: null, deadLetters, error: errorText(error) };
  }
};

/** Queries one process for each child of each application. */
export const countStuckActors = (
  connection: Pick<Connection, 'bus'>,
  trees: readonly TreeNode[],
): Promise<readonly StuckActors[]> => {
  const children = trees.flatMap((tree) =>
    durableChildrenOf(tree).map((child) => [tree.actor + child.id.slice(child.id.indexOf('/')), child] as const),
  );
  return Promise.all([...new Map(children).values()].map((child) => countIn(connection, child)));
};

export const unreadableText = ({ id, unreadable }: StuckActors): readonly string[] => {
  const command = commandText(['ps', '--keyed', id, '--status', 'unreadable']);
  return unreadable ? [`${id}: ${count(unreadable, 'unreadable actor')}; list them with: ${command}`] : [];
};

export const deadLettersText = ({ id, deadLetters, error }: StuckActors): readonly string[] => {
  const command = commandText(['dead-letters', id, '--kept']);
  return [
    ...(deadLetters ? [`${id}: ${count(deadLetters, 'dead letter')}; list them with: ${command}`] : []),
    ...(error === undefined ? [] : [`${id}: its stuck actors could not be counted: ${error}`]),
  ];
};
