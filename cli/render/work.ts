/** Formats pending work for `inspect` and `ps --keyed`. */

import type { WorkItem } from '../../protocol/supervisor/verbs.ts';
import { workDetails } from '../../protocol/supervisor/workText.ts';
import { eventText } from '../../visualizer/chart/wording.ts';
import type { Paint } from '../output.ts';
import { dateTimeText, formatDuration } from '../times.ts';
import { withoutStackTrace } from './stackTraces.ts';
import { plain } from './text.ts';

const nameOf = ({ kind, name }: WorkItem): string => (kind === 'timer' ? eventText({ type: name }) : name);

const relativeText = (atMs: number, nowMs: number): string =>
  atMs > nowMs ? `in ${formatDuration(atMs - nowMs)}` : `${formatDuration(nowMs - atMs)} ago`;

export const workColour = (state: string | undefined) =>
  state === 'failed' || state === 'retrying' ? 'yellow' : undefined;

/** Returns a title line for each item, and its details below it. Nothing is cut off, because an error can be long. */
export const workLines = (items: readonly WorkItem[], nowMs: number, paint: Paint): readonly string[] =>
  items.flatMap((item) => {
    const { kind, id, state, lastError } = item;
    const details = workDetails(item, (atMs) => `${dateTimeText(atMs)} (${relativeText(atMs, nowMs)})`);
    const title = plain(`${kind} ${nameOf(item)}  ${state}${id ? `  (${id})` : ''}`);
    const colour = workColour(state);
    return [
      colour === undefined ? title : paint(colour, title),
      ...details.map((detail) => `  ${plain(detail)}`),
      ...(lastError === undefined ? [] : [`  last error: ${plain(withoutStackTrace(lastError))}`]),
    ];
  });

/** Summarises items for a table cell. A job's row already has its name and state. */
export const workSummary = (items: readonly WorkItem[], nowMs: number): string => {
  const summarize = (item: WorkItem): string => {
    const details = workDetails(item, (atMs) => relativeText(atMs, nowMs));
    const title = `${item.kind} ${nameOf(item)} ${item.state}`;
    const phrases = item.kind === 'job' ? details : [title, ...details.slice(0, 1)];
    return phrases.join(', ') + (item.lastError === undefined ? '' : `: ${withoutStackTrace(item.lastError)}`);
  };
  return plain(items.map(summarize).join('; '));
};
