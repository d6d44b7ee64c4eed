/** Removes stack traces from the errors and events in tables. `--json` and the logs still contain them. */
import { toSingleLine } from '../../protocol/text.ts';

const stackFramePattern = /\n[ \t]+at [^\n]*/g;

/** Returns an error message on one line. A message includes a trace if it quotes another error or a process's output. */
export const withoutStackTrace = (message: string): string => toSingleLine(message.replace(stackFramePattern, ''));

/** Formats an event as JSON. The event for a failed task contains the error. */
export const eventJson = (event: unknown): string =>
  JSON.stringify(event, (name, value: unknown) => {
    if (typeof value !== 'string') return value;
    const text = value.replace(stackFramePattern, '');
    return name === 'stack' && text !== value ? undefined : text;
  }) ?? '';
