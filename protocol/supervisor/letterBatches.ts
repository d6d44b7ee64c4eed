/** How the CLI and the web UI list and resend many stored dead letters. */
import type { VerbReply, VerbRequest } from '../verbs.ts';
import { letterBatchSize } from './withoutSchemas.ts';

export type LetterPage = VerbReply<'actor.letters'>;
export type ListedLetter = LetterPage['letters'][number];
export type ResendRequest = Pick<VerbRequest<'actor.resend'>, 'letter' | 'following' | 'waitMs'>;
type ResendReply = Omit<VerbReply<'actor.resend'>, 'following'>;
export type ResentLetter = ResendReply & { readonly number: number };

const pageSize = 100;
/** How long to wait for the results of one batch of tasks or jobs that have been started again. */
const rerunWaitMs = 2_000;
/** After this time, results are no longer awaited, so that many slow tasks do not run one by one. */
const totalRerunWaitMs = 10_000;
/** The timeout gives the application enough time to detect that the process that owns the actor is not responding. */
export const resendOptions = { timeoutMs: 30_000 };

/**
 * Lists all stored dead letters. They are collected before any is resent, because a resent task that fails again adds a
 * new dead letter, which must not be resent in the same run.
 */
export const listAllLetters = async (
  fetchPage: (after: number, limit: number) => Promise<LetterPage>,
): Promise<readonly ListedLetter[]> => {
  const letters: ListedLetter[] = [];
  let page = await fetchPage(0, pageSize);
  const { total } = page;
  while (page.letters.length > 0 && letters.length < total) {
    letters.push(...page.letters);
    page = await fetchPage(letters.at(-1)?.number ?? 0, pageSize);
  }
  return letters;
};

/**
 * Resends dead letters in order, and yields each result. The application decides how many letters of a request it
 * resends, and release 0.10 resends only the first. `resend` resolves with undefined to skip the first letter.
 */
export async function* resendLetters(
  numbers: readonly number[],
  resend: (request: ResendRequest) => Promise<VerbReply<'actor.resend'> | undefined>,
  elapsedMs: () => number,
): AsyncIterable<ResentLetter> {
  const startedMs = elapsedMs();
  const remaining = [...numbers];
  for (let letter = remaining.shift(); letter !== undefined; letter = remaining.shift()) {
    const waitMs = elapsedMs() - startedMs < totalRerunWaitMs ? rerunWaitMs : 0;
    const reply = await resend({ letter, following: remaining.slice(0, letterBatchSize - 1), waitMs });
    if (reply === undefined) continue;
    const { following = [], ...first } = reply;
    yield { number: letter, ...first };
    for (const result of following) yield { number: remaining.shift() as number, ...result };
    // No application is responding, so there is no point in trying the rest.
    if ([first, ...following].some(({ outcome }) => outcome === 'unknown')) return;
  }
}

/** The outcome of a task or job is `handled` as soon as it has started again, so its own result takes precedence. */
export const resendResultOf = ({ outcome, report, rerun }: ResendReply) => {
  if (report?.effect === 'queued') return 'queued';
  return rerun === undefined || rerun.status === 'finished' ? outcome : rerun.status;
};

/** Returns a phrase such as `3 dead letters handled, 1 failed again`. */
export const resendSummary = (replies: readonly ResendReply[]): string => {
  const results = replies.map(resendResultOf);
  const countOf = (result: string): number => results.filter((other) => other === result).length;
  const labels = { queued: 'queued', running: 'started again', refused: 'refused', failed: 'failed again' };
  return [
    `${countOf('handled')} dead letter${countOf('handled') === 1 ? '' : 's'} handled`,
    ...Object.entries({ ...labels, unknown: 'with an unknown outcome' }).flatMap(([result, label]) =>
      countOf(result) === 0 ? [] : `${countOf(result)} ${label}`,
    ),
  ].join(', ');
};
