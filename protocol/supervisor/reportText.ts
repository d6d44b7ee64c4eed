/** The wording of what an event did, which the CLI, the web UI and error messages share. */
import type { EventReport, Rerun } from './verbs.ts';
import { stateText } from './withoutSchemas.ts';

/** Returns a phrase such as `placed → charging`. */
export const reportText = ({ effect, from = '', to = '', reason, error }: EventReport): string => {
  const state = stateText(from);
  const inState = state === '' ? '' : ` in the state '${state}'`;
  switch (effect) {
    case 'transition':
      return state === stateText(to) ? `it was handled${inState}` : `${state} → ${stateText(to)}`;
    case 'rejected':
      return `every guard rejected it${inState}, so nothing changed`;
    case 'unhandled':
      return `the actor does not handle it${inState}, so nothing changed`;
    case 'deferred':
      return `it was deferred${inState}, and waits for a state that handles it`;
    case 'rerun':
      return `its task was started again${inState}`;
    case 'failed':
      if (reason === 'invalid') return 'it does not match the schema in `accepts`';
      if (reason === 'stopped') return 'the actor has finished or stopped';
      return `it failed (${reason})${error === undefined ? '' : `: ${error}`}`;
    case 'queued':
      return 'it is queued, and has not been handled yet';
  }
};

interface ResendReply {
  readonly outcome: 'handled' | 'refused' | 'failed' | 'unknown';
  readonly reason?: string | undefined;
  readonly report?: EventReport | undefined;
  readonly rerun?: Rerun | undefined;
  readonly ignoredFields?: readonly string[] | undefined;
}

/** Describes what became of a resent dead letter. */
export const resendText = (reply: ResendReply): string => {
  const names = reply.ignoredFields?.map((name) => `'${name}'`).join(', ');
  // The note comes first, because the outcome can end with a stack trace, which is cut off.
  return names === undefined ? outcomeText(reply) : `the edit of ${names} had no effect; ${outcomeText(reply)}`;
};

const outcomeText = ({ outcome, reason, report, rerun }: ResendReply): string => {
  if (outcome === 'unknown') return 'no process has responded yet';
  if (outcome === 'failed') return `it failed again, ${reason}${report?.error ? `: ${report.error}` : ''}`;
  if (rerun !== undefined) return rerunText(rerun, report);
  if (report !== undefined) return reportText(report);
  return outcome === 'handled' ? 'it was handled' : 'the actor does not accept this event in its current state';
};

const rerunText = ({ status, value, letter, error }: Rerun, report: EventReport | undefined): string => {
  const subject = report?.effect === 'rerun' ? 'its task' : 'its job';
  if (status === 'running') return `${subject} was started again, and its result is not known yet`;
  if (status === 'failed')
    return `${subject} failed again, and is now dead letter ${letter}${error ? `: ${error}` : ''}`;
  const hasMoved = report !== undefined && stateText(report.from) !== stateText(value);
  return `${subject} ran again${hasMoved ? `: ${stateText(report.from)} → ${stateText(value)}` : ', and has finished'}`;
};
