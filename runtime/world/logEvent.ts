/**
 * How a log event is declared. Its sentence names fields in angle brackets, and the logger's types require them:
 *
 *     file_not_written: warn('<path> could not be written: <reason>', { fields: ['code'] })
 *
 * `<actor|unit>` is the first of two fields that is present. A part in square brackets is omitted if its field is absent.
 */

export type EventLevel = 'debug' | 'info' | 'warn' | 'error';
export type LogValue = string | number | boolean | null | undefined;

interface EventOptions<Field extends string> {
  /** The optional fields that the sentence does not mention. */
  readonly fields?: readonly Field[];
  /** Why the default logger does not print this warning or error. */
  readonly quiet?: string;
  /** Set if every retry logs the event again. The default logger then omits identical lines for a while. */
  readonly repeats?: true;
  /** Further Markdown for docs/log.md. */
  readonly help?: string;
}

export interface LogEvent<Level = EventLevel, Sentence = string, Field extends string = string>
  extends EventOptions<Field> {
  readonly levels: readonly Level[];
  readonly sentence: Sentence;
}

/** Declares an event whose level depends on the situation. */
export const atLevels =
  <const Level extends EventLevel>(...levels: readonly Level[]) =>
  <const Sentence extends string, const Field extends string = never>(
    sentence: Sentence,
    options?: EventOptions<Field>,
  ): LogEvent<Level, Sentence, NoInfer<Field>> => ({ levels, sentence, ...options });

export const debug = atLevels('debug');
export const info = atLevels('info');
export const warn = atLevels('warn');
export const error = atLevels('error');

// ── Sentences

export const placeholderPattern = /<([\w|]+)>/g;
const optionalPartPattern = /\[([^\]]*<[^\]]*)\]/g;

/** Fills in a sentence. Returns undefined if a required field is absent. */
export const formatSentence = (sentence: string, fields: Readonly<Record<string, LogValue>>): string | undefined => {
  const read = (names: string): LogValue =>
    names
      .split('|')
      .map((name) => fields[name])
      .find((value) => value !== undefined);
  const isComplete = (text: string): boolean =>
    [...text.matchAll(placeholderPattern)].every(([, names = '']) => read(names) !== undefined);
  const text = sentence.replace(optionalPartPattern, (_match, part: string) => (isComplete(part) ? part : ''));
  return isComplete(text)
    ? text.replace(placeholderPattern, (_match, names: string) => String(read(names)))
    : undefined;
};

// ── Types

type Placeholders<Text> = Text extends `${string}<${infer Name}>${infer Rest}` ? Name | Placeholders<Rest> : never;
type Alternatives<Names> = Names extends `${infer First}|${infer Rest}` ? First | Alternatives<Rest> : Names;
type WithoutOptionalParts<Text> = Text extends `${infer Head}[${string}]${infer Rest}`
  ? `${Head}${WithoutOptionalParts<Rest>}`
  : Text;
/** `actor` is never required, because an actor's logger adds it to every line. */
type RequiredFields<Sentence> = Exclude<Placeholders<WithoutOptionalParts<Sentence>>, 'actor' | `${string}|${string}`>;

type FieldsOf<Event extends LogEvent> = { readonly [Name in RequiredFields<Event['sentence']>]: LogValue } & {
  readonly [Name in Alternatives<Placeholders<Event['sentence']>> | NonNullable<Event['fields']>[number]]?: LogValue;
};

export type LogEventTable = Readonly<Record<string, LogEvent>>;

/** The arguments with which the events of a table may be logged at a level. */
export type LogLineOf<Table extends LogEventTable, Level extends EventLevel> = {
  [Action in keyof Table]: Level extends Table[Action]['levels'][number]
    ? [RequiredFields<Table[Action]['sentence']>] extends [never]
      ? [action: Action, fields?: FieldsOf<Table[Action]>]
      : [action: Action, fields: FieldsOf<Table[Action]>]
    : never;
}[keyof Table];
