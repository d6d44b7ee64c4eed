/**
 * Pure rules that detect problems with individual actors. `status`, `doctor`, the probes and the web UI all use them.
 * Cluster-wide rules are in `cluster/status/health.ts`.
 */
import type { TreeNode } from './verbs.ts';

export interface ActorProblem {
  /** The severity: 1 for a recent restart, 2 for a backlog or an escalation, 3 for a blocked actor and 4 for one that is down or keeps crashing. */
  readonly rank: 1 | 2 | 3 | 4;
  /** The text that follows the actor's name, such as `is blocked: 3 messages queued`. */
  readonly text: string;
  /** How long the problem has lasted, or how long ago it happened. */
  readonly sinceMs?: number | undefined;
}

/** An actor is considered blocked if a message has been queued for longer than this. */
const blockedAfterMs = 10_000;
/** A stalled pool is only a warning, because its jobs may simply be long. A failure would make its process unready. */
const stalledAfterMs = 60_000;
/** A backlog larger than this is a problem even if the actor is still making progress. */
const backlogMin = 100;
/** Minimum size at which a growing mailbox is reported. Smaller mailboxes fluctuate all the time. */
const growingMailboxMin = 20;
/** How long after a restart the actor is still listed as restarted. */
const restartReportWindowMs = 600_000;
/** How long an actor is listed as restarted after a deliberate kill. This is short, because the restart is expected. */
const killReportWindowMs = 60_000;
/** Exit reasons that are intentional and need no report. */
const intentionalExits: readonly string[] = ['normal', 'shutdown'];

/**
 * Lost data is checked for again every few seconds. Its report must expire, because after a repair, the shard may go to
 * another process, and this one then never sees a successful check.
 */
export const lossAgeMaxMs = 10_000;

/** Matches the state that a supervised child shows while the events of some of its actors cannot be handled. */
export const waitingStatusPattern = /events for \d+ wait: /;

/** Describes a supervisor's recent escalation, in the words that follow its name. */
export const escalationTextOf = ({ escalation }: TreeNode): string | undefined =>
  escalation && escalation.agoMs < restartReportWindowMs ? `escalated a failure of ${escalation.detail}` : undefined;

/** @param previousMailboxSize the mailbox size a minute ago, or undefined if it is unknown */
export const actorProblemOf = (actor: TreeNode, previousMailboxSize?: number): ActorProblem | undefined => {
  const { status, restarts, mailbox, oldestMs = 0, uptimeMs, lastExit, killedBy, crashLoop, dataLoss, state } = actor;
  const reasonSuffix = lastExit === undefined ? '' : `: ${lastExit.detail ?? lastExit.type}`;
  if (status === 'failed') return { rank: 4, text: `has failed and will not be restarted${reasonSuffix}` };
  if (crashLoop !== undefined) {
    const { key, count, detail, durationMs } = crashLoop;
    const keyText = key === undefined ? '' : ` for the key '${key}'`;
    return { rank: 4, text: `keeps crashing${keyText}, ${count} times so far: ${detail}`, sinceMs: durationMs };
  }
  if (status === 'restarting') return { rank: 4, text: `is down and restarting${reasonSuffix}` };
  if (dataLoss !== undefined) return { rank: 3, text: `refuses events: ${dataLoss}` };
  if (waitingStatusPattern.test(state)) return { rank: 3, text: `is blocked: ${state}` };
  if (oldestMs > blockedAfterMs) return { rank: 3, text: `is blocked: ${queuedText(mailbox)}`, sinceMs: oldestMs };
  const { stalledMs = 0 } = actor;
  if (stalledMs >= stalledAfterMs) return { rank: 2, text: stalledText(mailbox, stalledMs) };
  if (previousMailboxSize !== undefined && mailbox >= growingMailboxMin && mailbox > 2 * previousMailboxSize)
    return { rank: 2, text: `cannot keep up: ${queuedText(mailbox)}, up from ${previousMailboxSize} a minute ago` };
  if (mailbox > backlogMin) return { rank: 2, text: `is behind: ${queuedText(mailbox)}` };
  if (actor.postponedMove !== undefined) return { rank: 2, text: `has postponed the move of ${actor.postponedMove}` };
  const escalationText = escalationTextOf(actor);
  if (escalationText !== undefined) return { rank: 2, text: escalationText, sinceMs: actor.escalation?.agoMs };
  const reportWindowMs = killedBy === undefined ? restartReportWindowMs : killReportWindowMs;
  const isRecent = restarts > 0 && uptimeMs < reportWindowMs && !intentionalExits.includes(lastExit?.type ?? 'normal');
  if (!isRecent || status !== 'running') return undefined;
  const times = restarts === 1 ? 'once' : `${restarts} times`;
  const text = killedBy === undefined ? `${times}${reasonSuffix}` : `after a manual kill by ${killedBy}`;
  return { rank: 1, text: `was restarted ${text}`, sinceMs: uptimeMs };
};

const stalledText = (count: number, stalledMs: number): string =>
  `has ${count} ${count === 1 ? 'job' : 'jobs'} waiting, and none has finished for ${Math.floor(stalledMs / 60_000)} min`;

const queuedText = (count: number): string => (count === 1 ? '1 message queued' : `${count} messages queued`);

export interface TreeProblem {
  readonly actor: TreeNode;
  /** A sentence that begins with the actor's id. */
  readonly text: string;
  /** Whether the actor is not doing its work. Otherwise it is only slow, or has recovered. */
  readonly isFailure: boolean;
}

const withDescendants = (tree: TreeNode): readonly TreeNode[] => [tree, ...tree.children.flatMap(withDescendants)];

/** Returns the problems of all actors in these trees, most severe first. */
export const problemsOf = (trees: readonly TreeNode[]): readonly TreeProblem[] =>
  trees
    .flatMap(withDescendants)
    .flatMap((actor) => {
      // A root is `restarting` whenever one of its children is, and that child is listed.
      const isRoot = actor.actor === 'node' && actor.children.length > 0;
      const problem = isRoot ? undefined : actorProblemOf(actor);
      return problem === undefined ? [] : { actor, ...problem };
    })
    .sort((a, b) => b.rank - a.rank)
    .map(({ actor, text, rank }) => ({ actor, text: `${actor.id} ${text}`, isFailure: rank > 2 }));

/** The state of a pool that has no workers in its own process. */
export const submitsOnlyState = 'submits only';

/** Names the pools whose jobs no process runs. It needs the trees of all of an application's processes. */
export const missingWorkerWarnings = (trees: readonly TreeNode[]): readonly string[] => {
  const pools = trees.flatMap(withDescendants).filter(({ isPool, status }) => isPool && status === 'running');
  const servedIds = new Set(pools.filter(({ state }) => state !== submitsOnlyState).map(({ storageId }) => storageId));
  return pools
    .filter(({ storageId }) => !servedIds.has(storageId))
    .map(({ id }) => `${id} has no workers in any responding process, so its jobs wait; start a worker process`);
};

/** A cluster's components have their own checks for actors that are down or blocked, but not for these. */
export const crashLoopsOf = (tree: TreeNode): readonly TreeProblem[] =>
  problemsOf([tree]).filter(({ actor }) => actor.crashLoop !== undefined);

/** Returns the arguments of the `isochron` command that shows the cause of an actor's problem. */
export const inspectCommandOf = ({ id, crashLoop }: TreeNode): string[] =>
  crashLoop?.key === undefined ? ['inspect', id] : ['inspect', id, '--key', crashLoop.key];
