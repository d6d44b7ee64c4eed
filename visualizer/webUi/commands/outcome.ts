/** The outcome of a request, and its errors in the words of the web UI. */
import { errorText, IsochronError } from '../../../protocol/errors.ts';

export interface Outcome {
  readonly kind: 'succeeded' | 'failed' | 'unknown';
  readonly text: string;
}

/** Errors are written for the command line. Each entry replaces an option or an internal path with the UI's term. */
const rewordings: readonly (readonly [RegExp, string])[] = [
  [/\banother --region\b/g, 'another computer name'],
  [/\bwith --server\b/g, 'that runs a NATS server'],
  [/\bmembers\.\d+\.mac: (?=\w+ occurs)/g, 'The MAC address '],
  [/\badmin_proof\.valid_to: has passed/g, 'The admin bundle has expired'],
  [/\bmembers\.\d+[\w.]*: |^members: | \(--[a-z-]+\)/g, ''],
  [/\bthe key '~([^~]+)~(.+?)~\d\d'/g, 'the job $2 in $1'],
  // Other advice about an option is of no use here, unless it names the command to run.
  [/[;:.] (?:(?!isochron |[;:.] )[^'"])* --[a-z][^;]*$/, ''],
];

export const uiErrorText = (error: unknown): string =>
  rewordings.reduce((text, [pattern, replacement]) => text.replace(pattern, replacement), errorText(error));

/** After these errors, and after any timeout (status 504), the request may or may not have taken effect. */
export const unconfirmedCodes = ['ASK_TIMEOUT', 'BUS_UNAVAILABLE', 'REPLY_INVALID', 'STORE_FAILED'];

/** Polls fail with this text too, so only the outcome of a command adds that nothing was sent. */
export const notConnectedText = 'this tab is not connected';

export const outcomeOfError = (error: unknown): Outcome => {
  const text = uiErrorText(error);
  if (text === notConnectedText) return { kind: 'failed', text: `${text}, so nothing was sent` };
  const { status, code = '', details }: Partial<IsochronError> = error instanceof IsochronError ? error : {};
  const isUnconfirmed = status === 504 || unconfirmedCodes.includes(code) || details?.outcome === 'unknown';
  return isUnconfirmed
    ? { kind: 'unknown', text: `The outcome is unknown, so check it before you try again: ${text}` }
    : { kind: 'failed', text };
};
