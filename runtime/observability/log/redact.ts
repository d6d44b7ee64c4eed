/**
 * Redacts secrets from logs, errors and reports. `withoutSecrets` is applied wherever a line is written, a subprocess's
 * output is read, or a stored log is displayed.
 */

import { errorText } from '../../../protocol/errors.ts';
import { type KeySecretField, keySecretFields } from '../../../protocol/identity/keySecrets.ts';
import { isError } from '../../../protocol/valueTypes.ts';

const keySecrets = Object.entries<KeySecretField>(keySecretFields).map(([name, field]) => ({
  ...field,
  // The pattern also matches the name in snake case, and at the end of a longer name.
  namePattern: name.replace(/^.|[A-Z]/g, (letter, index) => {
    const eitherCase = `[${letter.toLowerCase()}${letter.toUpperCase()}]`;
    return index === 0 ? eitherCase : `_?${eitherCase}`;
  }),
}));
const uniqueKeyNamesPattern = keySecrets.flatMap((field) => (field.isCommonName ? [] : [field.namePattern])).join('|');
const commonKeySecrets = keySecrets.filter(({ isCommonName }) => isCommonName);

/**
 * Matches the suffix of secret field names, such as `admin_secret`, `secret_key` and `apiToken`, but not `publicKey` or
 * `natsKey`.
 */
const secretSuffixPattern = `(?:[sS]ecret|[pP]assword|[pP]assphrase|[tT]oken|(?:[pP]rivate|[sS]ecret)_?[kK]ey|${uniqueKeyNamesPattern})`;
/** Matches the start of the query parameters in which web services accept a key or a signature. */
const queryCredentialPattern = '(?:[aA]pi[_-]?[kK]ey|[?&](?:sig|[\\w-]*[sS]ignature))=';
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
    `(Bearer |${secretSuffixPattern}=|${queryCredentialPattern})[^\\s&"'\\\\]+`,
    // A field in JSON, in JSON embedded in a string, or in an object as Node prints it.
    `((?:[sS]eed|${secretSuffixPattern})\\\\*["']?: ?\\\\*")${quotedTextPattern}`,
    `((?:[sS]eed|${secretSuffixPattern}): ')[^'\\n]*`,
    // A `key` field is secret, unless it is the key of a store entry, such as `election.term`.
    `("key":")(?![a-z][A-Za-z]*\\.)${quotedTextPattern}`,
    // A header line of an HTTP request.
    `((?:[aA]uthorization|[cC]ookie|-[aA]pi-[kK]ey): )(?=\\w+[ =]\\S|[\\w-]{16})(?!Bearer )[^\\r\\n"'\\\\]+`,
    // An element of an XML document.
    `(${secretSuffixPattern}>)[^<\\n]{1,1024}(?=</)`,
    // Google's API keys, which its services accept in a query parameter named `key`.
    'AIza[\\w-]{35}',
  ].join('|'),
  'g',
);

/** Matches this many bytes in hex, in base64, or in the forms in which JSON and Node print a byte array. */
const bytesPattern = (bytes: number): string =>
  [
    `[0-9a-fA-F]{${2 * bytes}}(?![0-9a-zA-Z])`,
    `[\\w+/-]{${Math.ceil((4 * bytes) / 3)}}=+`,
    `\\{(?:\\s*\\\\*"\\d+\\\\*": ?\\d+,?){${bytes}}\\s*\\}`,
    `\\{\\\\*"type\\\\*":\\\\*"Buffer\\\\*",\\\\*"data\\\\*":\\[[\\d,]*\\]\\}`,
    `Uint8Array\\(${bytes}\\) \\[(?:[\\d,\\s]|\\\\+n)*\\]`,
    `<Buffer(?: [0-9a-f]{2}){${bytes}}>`,
  ].join('|');

/** Matches a secret field of a device's keys by its name and size. Only the group with the name is captured. */
const keySecretPatterns = keySecrets.map(
  ({ bytes, namePattern }) => new RegExp(`(${namePattern}\\\\*["']?[:=] ?\\\\*["']?)(?:${bytesPattern(bytes)})`, 'g'),
);
const keySecretNamePattern = new RegExp(keySecrets.map(({ namePattern }) => namePattern).join('|'));

const withoutKeySecrets = (text: string): string =>
  keySecretNamePattern.test(text)
    ? keySecretPatterns.reduce((rest, pattern) => rest.replace(pattern, '$1[redacted]'), text)
    : text;

export const withoutSecrets = (text: string): string =>
  withoutKeySecrets(text).replace(secretsPattern, '$1$2$3$4$5$6$7$8[redacted]');

const secretNamePattern = new RegExp(
  `(?:^auth|seed|passwd|authorization|cookie|(?:api|access|subscription)[_-]?key|${secretSuffixPattern})$`,
  'i',
);

const commonNameRules = commonKeySecrets.map(({ bytes, namePattern }) => ({
  bytes,
  name: new RegExp(`${namePattern}$`),
  text: new RegExp(`^(?:${bytesPattern(bytes)})$`),
}));

/** Returns whether the text or bytes in a field with this name are a secret. */
export const isSecretField = (field: string, value: string | Uint8Array): boolean =>
  secretNamePattern.test(field) ||
  commonNameRules.some(
    ({ bytes, name, text }) =>
      name.test(field) && (typeof value === 'string' ? text.test(value) : value.length === bytes),
  );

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
  if (isError(value)) return truncate(`${value.name}: ${value.message}`);
  return truncate(typeof value === 'object' ? safeStringify(value) : String(value));
};
