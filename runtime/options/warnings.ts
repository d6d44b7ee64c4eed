/** Warnings about mistakes in an application's code. They are process warnings, because a definition has no log yet. */

type WarningCode =
  | 'UNKNOWN_OPTION'
  | 'INVALID_OPTION'
  | 'NO_STORE'
  | 'MISSING_KEY'
  | 'INVALID_DELAY'
  | 'EVENT_NOT_STORED';

/** The names in a warning may be computed, so the memory for suppressing repeats is limited. */
const rememberedMax = 1_000;
const reported = new Set<string>();

/** Warns once for each code and subject. The message is the subject followed by the problem. */
export const warnOnce = (code: WarningCode, subject: string, problem: string): void => {
  const key = `${code} ${subject}`;
  if (reported.has(key)) return;
  if (reported.size >= rememberedMax) reported.clear();
  reported.add(key);
  process.emitWarning(`${subject} ${problem}`, { type: 'IsochronWarning', code: `ISOCHRON_${code}` });
};
