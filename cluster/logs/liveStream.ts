/**
 * Streams the events and states of one actor, or of all actors on a node. A node publishes them only while a watcher
 * holds a lease (`live.watch`). Leases are renewed because they expire and do not survive a node restart.
 */
import { liveEnvelopeSchema } from '../../protocol/supervisor/verbs.ts';
import { stateText } from '../../protocol/supervisor/withoutSchemas.ts';
import { every } from '../../timing/waiting.ts';
import { flattenTree, parseActorAddress, requestForActor } from '../actorRouting.ts';
import type { OperatorConnection } from '../connect.ts';
import { messageOf } from '../errors.ts';
import type { Caller } from '../findCluster.ts';

/** The maximum lease duration. It is renewed three times per period, so one lost renewal is harmless. */
const leaseMs = 10_000;
const renewalMs = 3_000;

export interface LiveStep {
  /** The actor ID, such as `validator-1/election`. */
  readonly id: string;
  readonly atMs: number;
  /** `@xstate.actor`, `@xstate.event`, `@xstate.snapshot`, … */
  readonly type: string;
  readonly event: { readonly type: string } | undefined;
  /** The state after this step, as text. */
  readonly state: string | undefined;
  /** The inspection message as the node sent it. */
  readonly envelope: unknown;
}

export interface LiveTarget {
  readonly node: string;
  /** The actor's path within the node, or undefined for all of its actors. */
  readonly actor: string | undefined;
}

/** The command that is watching, including where to write warnings if the node stops responding. */
export interface WatchContext extends Pick<Caller, 'clock' | 'onExit'> {
  readonly signal: AbortSignal;
  readonly output: { warn(text: string): void; message(text: string): void };
}

/**
 * Resolves when the first leases are granted, and streams until the command ends. It warns about actors that cannot be
 * watched.
 * @throws UnknownIdError or a bus error if no actor can be watched
 */
export const watchActors = async (
  connection: OperatorConnection,
  { clock, onExit, output, signal }: WatchContext,
  { node, actor }: LiveTarget,
  onStep: (step: LiveStep) => void,
): Promise<void> => {
  const requestLease = (path: string, { isFirstRequest = false } = {}) =>
    requestForActor(connection, parseActorAddress(`${node}/${path}`), 'live.watch', {
      actor: path,
      ttlMs: leaseMs,
      joins: isFirstRequest,
    });
  onExit(
    connection.bus.watch(node, actor ?? '*', (path, envelope) => onStep(parseLiveStep(`${node}/${path}`, envelope))),
  );
  const actorPaths = actor === undefined ? await listActors(connection, node) : [actor];
  if (actorPaths.length === 0)
    output.warn(`${node} runs only keyed actors; to see the history of one, run: isochron inspect NAME --key KEY`);
  const results = await Promise.allSettled(actorPaths.map((path) => requestLease(path, { isFirstRequest: true })));
  const failures = results.flatMap((result, i) =>
    result.status === 'rejected' ? [{ path: actorPaths[i], reason: result.reason }] : [],
  );
  if (failures[0] !== undefined && failures.length === actorPaths.length) throw failures[0].reason;
  for (const { path, reason } of failures) output.warn(`${node}/${path} cannot be watched: ${messageOf(reason)}`);
  const watchedPaths = actorPaths.filter((_, i) => results[i]?.status === 'fulfilled');
  let isUnresponsive = false;
  const renew = async (): Promise<void> => {
    try {
      await Promise.all(watchedPaths.map((path) => requestLease(path)));
      if (isUnresponsive) output.message(`${node} is responding again`);
      isUnresponsive = false;
    } catch (error) {
      if (!isUnresponsive) output.warn(`${messageOf(error)}; retrying`);
      isUnresponsive = true;
    }
  };
  every(clock, renewalMs, () => void renew(), signal);
};

/**
 * Lists the node's actors, wherever they run. Supervisors are omitted because `tree` shows more about them, and groups
 * of keyed actors because they have no single state.
 */
const listActors = async (connection: OperatorConnection, node: string): Promise<readonly string[]> => {
  const tree = await requestForActor(connection, { id: node, to: node, isBare: false }, 'supervisor.tree', {});
  return flattenTree(tree)
    .filter(({ id, actor, hasKeys }) => id.startsWith(`${node}/`) && actor !== 'supervisor' && !hasKeys)
    .map(({ id }) => id.slice(node.length + 1));
};

const parseLiveStep = (id: string, envelope: unknown): LiveStep => {
  const parseResult = liveEnvelopeSchema.safeParse(envelope);
  if (!parseResult.success)
    return { id, atMs: Number.NaN, type: 'unreadable', event: undefined, state: undefined, envelope };
  const { atMs, type, event, snapshot } = parseResult.data;
  return { id, atMs, type, event, state: snapshot === undefined ? undefined : stateText(snapshot.value), envelope };
};
