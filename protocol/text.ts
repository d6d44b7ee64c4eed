/**
 * Normalises text that users save, email and paste. All external text passes through here first: files, standard input
 * and arguments.
 *
 * Duplicate keys in typed or pasted JSON are rejected, because parsers silently keep the last value. In a file such as
 * `isochron.json`, a duplicate key only causes a warning and the last value is used, for compatibility.
 */

/** Splits a text into lines. A line may end with LF, CRLF or CR, which spreadsheets on macOS still write. */
export const splitLines = (text: string): readonly string[] => text.split(/\r\n?|\n/);

// ── JSON ────────────────────────────────────────────────────────────────────

const jsonString = /"[^"\\]*(?:\\.[^"\\]*)*"/.source;
const keyOrBracePattern = new RegExp(`(${jsonString})\\s*:|${jsonString}|[{}]`, 'gs');

/**
 * Parses hand-written JSON. A duplicate key is an error.
 * @throws SyntaxError that says what was expected, and on which line
 */
export const parseJson = (text: string): unknown => {
  // A caller may pass the result of `readFileSync(file, 'utf8')`, which keeps a byte order mark.
  const value = parseWithErrorLine(text.replace(/^\ufeff/, ''));
  const duplicate = findDuplicateKey(text);
  if (duplicate !== undefined) throw new SyntaxError(`expected ${duplicate}`);
  return value;
};

const parseWithErrorLine = (text: string): unknown => {
  try {
    return JSON.parse(text);
  } catch (cause) {
    // The rest of the message has a position only for some errors, and quotes the text for the others.
    const [reason] = (cause as Error).message.split(/(?: in JSON)? at position|, (?:\.{3})?"|\n/);
    throw new SyntaxError(`expected JSON (line ${findInvalidLine(text)}: ${reason})`, { cause });
  }
};

/** Checks whether more text could make this valid JSON, because the parser accepts everything up to its end. */
const isJsonPrefix = (text: string): boolean => {
  try {
    JSON.parse(text);
    return true;
  } catch (error) {
    const { message } = error as Error;
    return message.startsWith('Unexpected end') || /at position (\d+)/.exec(message)?.[1] === String(text.length);
  }
};

/** Finds the line of the first syntax error by bisection. For a truncated text, it returns the last line. */
const findInvalidLine = (text: string): number => {
  const lines = splitLines(text.trimEnd());
  let first = 1;
  let last = lines.length;
  while (first < last) {
    const middle = Math.floor((first + last) / 2);
    if (isJsonPrefix(`${lines.slice(0, middle).join('\n')}\n`)) first = middle + 1;
    else last = middle;
  }
  return first;
};

/** Describes the first duplicate key in valid JSON text, if there is one. */
const findDuplicateKey = (json: string): string | undefined => {
  const lineAt = (index: number): number => splitLines(json.slice(0, index)).length;
  const openObjects: Map<string, number>[] = [];
  for (const { 0: token, 1: name, index } of json.matchAll(keyOrBracePattern)) {
    if (token === '{') openObjects.push(new Map());
    else if (token === '}') openObjects.pop();
    if (name === undefined) continue;
    const names = openObjects.at(-1);
    const firstIndex = names?.get(name);
    if (firstIndex !== undefined)
      return `${name} once, found it twice: on line ${lineAt(firstIndex)} and on line ${lineAt(index)}`;
    names?.set(name, index);
  }
  return undefined;
};

// ── Pasted text ──

/** Removes the invisible characters that web pages and chat applications insert. */
export const stripInvisibleCharacters = (text: string): string =>
  text.replace(/[\u00ad\u200b-\u200f\u2060\ufeff]+/g, '');

/**
 * Splits a line from a list or table into words, dropping separators, quotes, full stops and email quote marks (`>`).
 */
export const splitWords = (line: string): readonly string[] =>
  stripInvisibleCharacters(line)
    .split(/\.?(?:[\s,;|>"'`“”„«»]+|$)/)
    .filter((word) => word !== '');

/**
 * Rejoins a long token (a key, share or invitation) that an email client, chat or terminal has wrapped or quoted. All
 * whitespace is removed.
 */
export const unwrapPastedText = (text: string): string => stripInvisibleCharacters(text).replace(/[\s>|]+/g, '');

/**
 * Converts internationalised domain names, even inside a URL, to their ASCII form (RFC 5891). For example,
 * `müller.example` becomes `xn--mller-kva.example`.
 */
export const toAsciiDomains = (text: string): string =>
  text
    .split(/([\s/:@[\]?#,]+)/)
    .map(toAsciiHostname)
    .join('');

const toAsciiHostname = (name: string): string => {
  const url = `http://${name}`;
  return /[^\0-\x7f]/.test(name) && URL.canParse(url) ? new URL(url).hostname : name;
};

/** Restores the trailing `=` padding of base64, which selecting by double-click omits. */
export const padBase64 = (base64: string): string => base64.padEnd(4 * Math.ceil(base64.length / 4), '=');

// ── Addresses ───────────────────────────────────────────────────────────────

/**
 * Matches an IPv4 address. The lookahead for `@` skips the credentials of a URL, which must not appear in an error
 * message.
 */
const ipv4Pattern = /(?<![\w.-])\d{1,4}(?:\.\d{1,4}){3}(?![\w-]|\.\w|[^,]*@)/g;

/**
 * Returns an error message if `text` contains an IPv4 address with an ambiguous leading zero, such as `010`, which
 * could be read as octal. `001` to `007` are accepted, because they are the same in octal and decimal.
 */
export const checkForOctalAddress = (text: string): string | undefined => {
  const isAmbiguous = (part: string): boolean => part.startsWith('0') && Number(part) > 7;
  const address = text.match(ipv4Pattern)?.find((candidate) => candidate.split('.').some(isAmbiguous));
  if (address === undefined) return undefined;
  return `an IPv4 address without leading zeros (${address} is ambiguous, because some programs read 010 as octal 8)`;
};

// ── Text for a terminal ─────────────────────────────────────────────────────

/** Characters that a terminal executes, or that change the order in which it displays text. */
export const controlCharacters = /[\p{Cc}\p{Bidi_Control}\p{Zl}\p{Zp}]/gu;

/**
 * Makes text safe to print in a terminal by replacing control characters with escapes such as `\u001b`. The function is
 * idempotent, and a line of JSON still parses to the same value.
 */
export const plain = (text: string): string =>
  text.replace(controlCharacters, (character) => `\\u${character.charCodeAt(0).toString(16).padStart(4, '0')}`);

/** Joins the lines of a message with spaces. */
export const toSingleLine = (text: string): string => text.replace(/\s*\n\s*/g, ' ');

/** Computes the Levenshtein distance. */
export const editDistance = (a: string, b: string): number => {
  let row = Array.from({ length: b.length + 1 }, (_, i) => i);
  for (let i = 0; i < a.length; i++) {
    const next = [i + 1];
    for (let j = 0; j < b.length; j++) {
      const substitutionCost = (row[j] ?? 0) + Number(a[i] !== b[j]);
      next.push(Math.min(substitutionCost, (row[j + 1] ?? 0) + 1, (next[j] ?? 0) + 1));
    }
    row = next;
  }
  return row[b.length] ?? 0;
};
