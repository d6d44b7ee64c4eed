/** Formats numbers, times, values and event payloads for display. */

const secondMs = 1_000;
const minuteMs = 60_000;
const hourMs = 3_600_000;
const dayMs = 86_400_000;

/** Formats a duration coarsely: `3 s`, `4 min`, `2 h 10 min`, `3 days`. */
export const durationSummary = (ms: number): string => {
  if (ms < secondMs) return `${Math.max(0, Math.round(ms))} ms`;
  if (ms < minuteMs) return `${Math.floor(ms / secondMs)} s`;
  if (ms < hourMs) return `${Math.floor(ms / minuteMs)} min`;
  if (ms < dayMs) return `${Math.floor(ms / hourMs)} h ${Math.floor((ms % hourMs) / minuteMs)} min`;
  return countText(Math.floor(ms / dayMs), 'day');
};

/** Formats a short duration precisely: `250 ms`, `1.5 s`, `3 min`. */
export const durationText = (ms: number): string => {
  if (ms < 1_000) return `${Math.round(ms)} ms`;
  return ms < 60_000 ? `${(ms / 1_000).toFixed(1)} s` : durationSummary(ms);
};

const twoDigits = (part: number): string => String(part).padStart(2, '0');

/** Formats a local time as `17:44:24.123`. */
export const preciseTimeText = (atMs: number): string => {
  const date = new Date(atMs);
  if (Number.isNaN(date.getTime())) return '?';
  const output = [date.getHours(), date.getMinutes(), date.getSeconds()].map(twoDigits);
  return `${output.join(':')}.${String(date.getMilliseconds()).padStart(3, '0')}`;
};

/** Formats a local time as `17:44:24`. */
export const timeOfDay = (atMs: number): string => preciseTimeText(atMs).split('.', 1)[0] ?? '';

/** Formats a local time, adding the date unless it is today. */
export const dateTimeText = (atMs: number): string => {
  const date = new Date(atMs);
  if (date.toDateString() === new Date(Date.now()).toDateString()) return timeOfDay(atMs);
  return `${date.getFullYear()}-${twoDigits(date.getMonth() + 1)}-${twoDigits(date.getDate())} ${timeOfDay(atMs)}`;
};

/** Formats a size in decimal units, as file managers do: `850 B`, `12 KB`, `3.4 MB`. */
export const fileSizeText = (size: number): string => {
  const units = ['B', 'KB', 'MB', 'GB', 'TB'];
  const power = Math.min(units.length - 1, Math.floor(Math.log10(Math.max(1, size)) / 3));
  const scaled = size / 1_000 ** power;
  return `${power > 0 && scaled < 10 ? scaled.toFixed(1) : Math.round(scaled)}\u00a0${units[power]}`;
};

/** Formats CPU use, where 100 is one core. */
export const cpuText = (percent: number): string => `${percent.toFixed(percent < 10 ? 1 : 0)}%`;

const numberFormat = new Intl.NumberFormat();
export const formatNumber = (amount: number): string => numberFormat.format(amount);

/** Formats a signed number such as `+0.4` or `−1.2`, using a true minus sign. */
export const withSign = (amount: number, digits = 0): string => {
  const text = Math.abs(amount).toFixed(digits);
  return Number(text) === 0 ? text : `${amount > 0 ? '+' : '−'}${text}`;
};

/** Formats a count with its noun: `1 file`, `20,000 files`. */
export const countText = (amount: number, noun: string): string =>
  `${formatNumber(amount)} ${noun}${amount === 1 ? '' : 's'}`;

/** Escapes control and bidirectional characters in the same way as the CLI. */
export const escapeControlChars = (text: string, allowed = ''): string =>
  text.replace(/[\p{Cc}\p{Bidi_Control}\p{Zl}\p{Zp}]/gu, (character) =>
    allowed.includes(character) ? character : `\\u${character.charCodeAt(0).toString(16).padStart(4, '0')}`,
  );

/** The key of a job in a lane is `~<lane>~<id>~<check digits>`. It can be the last part of an actor's id. */
const laneKeyPattern = /(?<=^|\/)~([^~]+)~(.+)~\d\d$/s;

/** Formats a key, or an id that ends with one. A job in a lane is shown as `j4 in globex`. */
export const keyText = (key: string): string => key.replace(laneKeyPattern, '$2 in $1');

// ── Values ───────────────────────────────────────────────────────────────────

export const valueText = (value: unknown, lengthMax = 80): string => {
  const output = { text: '', lengthMax };
  writeValue(value, output);
  return output.text.length > lengthMax ? `${output.text.slice(0, lengthMax - 1)}…` : output.text;
};

interface TextBuffer {
  text: string;
  readonly lengthMax: number;
}

const writeValue = (value: unknown, output: TextBuffer): void => {
  if (typeof value === 'string') output.text += quoteIfAmbiguous(value.slice(0, output.lengthMax + 1));
  else if (typeof value !== 'object' || value === null) output.text += String(value);
  else if (Array.isArray(value)) writeList('[', value, ']', output, (item) => writeValue(item, output));
  else {
    writeList('{', Object.keys(value), '}', output, (key) => {
      output.text += `${key}: `;
      writeValue((value as Record<string, unknown>)[key], output);
    });
  }
};

const writeList = <T>(
  open: string,
  items: readonly T[],
  close: string,
  output: TextBuffer,
  writeItem: (item: T) => void,
): void => {
  output.text += open;
  for (const [i, item] of items.entries()) {
    if (output.text.length > output.lengthMax) return;
    if (i > 0) output.text += ', ';
    writeItem(item);
  }
  output.text += close;
};

/** Quotes a string only if it could be mistaken for another type. */
const quoteIfAmbiguous = (text: string): string =>
  /^[\p{L}_][\p{L}\p{N} _./:@-]*$/u.test(text) ? text : JSON.stringify(text);

/** Formats an event's payload, without its type. A truncated payload, which has `cut: true`, ends with an ellipsis. */
export const eventFieldsText = ({ type: _, ...fields }: { readonly type: string }, lengthMax?: number): string => {
  const { cut, ...remainingFields }: Record<string, unknown> = fields;
  const isTruncated = cut === true;
  const text = valueText(isTruncated ? remainingFields : fields, lengthMax).replace(/^\{|\}$/g, '');
  return isTruncated && !text.endsWith('…') ? `${text} …`.trimStart() : text;
};

/** Formats a time as `in 5 min` or `5 min ago`. */
export const relativeTimeText = (atMs: number): string =>
  atMs < Date.now() ? `${durationSummary(Date.now() - atMs)} ago` : `in ${durationSummary(atMs - Date.now())}`;
