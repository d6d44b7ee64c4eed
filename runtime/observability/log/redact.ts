/**
 * Redacts secrets from logs, errors and reports. `withoutSecrets` is applied wherever a line is written, a subprocess's
 * output is read, or a stored log is displayed.
 */

import { errorText } from '../../../protocol/errors.ts';

/**
 * Matches the suffix of secret field names, such as `admin_secret`, `secret_key` and `apiToken`, but not `publicKey` or
 * `natsKey`.
 */
const secretSuffixPattern = '(?:[sS]ecret|[pP]assword|[pP]assphrase|[tT]oken|(?:[pP]rivate|[sS]ecret)_?[kK]ey)';
const quotedTextPattern = '(?:[^"\\\\\\n]|\\\\.)*';

/** Matches secrets. Captured groups are kept in the output, to show what was removed. */
const secretsPattern = new RegExp(
  [
    // Nkey seeds.
    'S[ACNOUX][A-Z2-7]{56}',
    // An administrator's key bundle, and a holder's secret share.
    '(?:p2pos-admin://|isochron-share-1:)[\\w+/=-]+',
    '-----BEGIN [A-Z ]*PRIVATE KEY-----[^-"]*(?:-----END [A-Z ]*-----)?',
    // Credentials in a URL. A NATS URL has no path, so everything up to the last @ counts as credentials.
    '((?:nats|route|tls|wss?)://)[^\\s"\'\\\\]+(?=@)',
    '(://)[^\\s/?#"\'\\\\]+(?=@)',
    `(Bearer |${secretSuffixPattern}=)[^\\s&"'\\\\]+`,
    // A field in JSON, in JSON embedded in a string, or in an object as Node prints it.
    `((?:[sS]eed|${secretSuffixPattern})\\\\*["']?: ?\\\\*")${quotedTextPattern}`,
    `((?:[sS]eed|${secretSuffixPattern}): ')[^'\\n]*`,
    // A `key` field is secret, unless it is the key of a store entry, such as `election.term`.
    `("key":")(?![a-z][A-Za-z]*\\.)${quotedTextPattern}`,
  ].join('|'),
  'g',
);

export const withoutSecrets = (text: string): string => text.replace(secretsPattern, '$1$2$3$4$5$6[redacted]');

const secretNamePattern = new RegExp(`(?:seed|passwd|authorization|api[_-]?key|${secretSuffixPattern})$`, 'i');

/** Returns whether a field with this name holds a secret. */
export const isSecretName = (field: string): boolean => secretNamePattern.test(field);

/** Returns an error's text with secrets redacted, for display to users and other processes. */
export const redactedErrorText = (error: unknown): string => withoutSecrets(errorText(error));

/** Maximum length of one field, so that an oversized frame cannot fill the log. */
const textCharsMax = 2_000;

/** Truncates a long text. It is redacted first, because a partial seed would not be recognised as a secret. */
const truncate = (text: string): string =>
  text.length > textCharsMax ? `${withoutSecrets(text).slice(0, textCharsMax)}…` : text;

const safeStringify = (value: object): string => {
  try {
    return JSON.stringify(value) ?? String(value);
  } catch {
    // The value has a cycle, a bigint or a throwing getter, so only its type is logged.
    return Object.prototype.toString.call(value);
  }
};

/** Converts any value to a flat, truncated log field. It never throws. */
export const toLogField = (value: unknown): string | number | boolean | null => {
  if (value === null || typeof value === 'boolean') return value;
  if (typeof value === 'number') return Number.isFinite(value) ? value : String(value);
  if (typeof value === 'string') return truncate(value);
  if (value instanceof Error) return truncate(`${value.name}: ${value.message}`);
  return truncate(typeof value === 'object' ? safeStringify(value) : String(value));
};
