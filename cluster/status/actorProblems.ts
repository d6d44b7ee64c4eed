/**
 * Pure rules that detect problems with individual actors, for `doctor` and the web UI. Cluster-wide rules are in
 * `view.ts`.
 */
import type { TreeNode } from '../../protocol/supervisor/verbs.ts';

export interface ActorProblem {
  /** The severity: 1 for a recent restart, 2 for a backlog, 3 for a blocked actor and 4 for one that is down. */
  readonly rank: 1 | 2 | 3 | 4;
  /** The text that follows the actor's name, such as `is blocked: 3 messages queued`. */
  readonly text: string;
  /** How long the problem has lasted, or how long ago it happened. */
  readonly sinceMs?: number | undefined;
}

/** An actor is considered blocked if a message has been queued for longer than this. */
const blockedAfterMs = 10_000;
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

/** @param previousMailboxSize the mailbox size a minute ago, or undefined if it is unknown */
export const actorProblemOf = (actor: TreeNode, previousMailboxSize?: number): ActorProblem | undefined => {
  const { status, restarts, mailbox, oldestMs = 0, uptimeMs, lastExit, killedBy } = actor;
  const reasonSuffix = lastExit === undefined ? '' : `: ${lastExit.detail ?? lastExit.type}`;
  if (status === 'failed') return { rank: 4, text: `has failed and will not be restarted${reasonSuffix}` };
  if (status === 'restarting') return { rank: 4, text: `is down and restarting${reasonSuffix}` };
  if (oldestMs > blockedAfterMs) return { rank: 3, text: `is blocked: ${queuedText(mailbox)}`, sinceMs: oldestMs };
  if (previousMailboxSize !== undefined && mailbox >= growingMailboxMin && mailbox > 2 * previousMailboxSize)
    return { rank: 2, text: `cannot keep up: ${queuedText(mailbox)}, up from ${previousMailboxSize} a minute ago` };
  if (mailbox > backlogMin) return { rank: 2, text: `is behind: ${queuedText(mailbox)}` };
  const reportWindowMs = killedBy === undefined ? restartReportWindowMs : killReportWindowMs;
  const isRecent = restarts > 0 && uptimeMs < reportWindowMs && !intentionalExits.includes(lastExit?.type ?? 'normal');
  if (!isRecent || status !== 'running') return undefined;
  const times = restarts === 1 ? 'once' : `${restarts} times`;
  const text = killedBy === undefined ? `${times}${reasonSuffix}` : `after a manual kill by ${killedBy}`;
  return { rank: 1, text: `was restarted ${text}`, sinceMs: uptimeMs };
};

const queuedText = (count: number): string => (count === 1 ? '1 message queued' : `${count} messages queued`);
