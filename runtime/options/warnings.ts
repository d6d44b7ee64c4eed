/** Warnings about mistakes in an application's code. They are process warnings, because a definition has no log yet. */
import { isModuleLoading } from '../isolation/builtModule.ts';

type WarningCode =
  | 'ISOCHRON_UNKNOWN_OPTION'
  | 'ISOCHRON_INVALID_OPTION'
  | 'ISOCHRON_NO_STORE'
  | 'ISOCHRON_MISSING_KEY'
  | 'ISOCHRON_MISSING_MODULE'
  | 'ISOCHRON_INVALID_DELAY'
  | 'ISOCHRON_EVENT_NOT_STORED';

/** The names in a warning may be computed, so the memory for suppressing repeats is limited. */
const rememberedMax = 1_000;
const reported = new Set<string>();

/** Warns once for each code and subject. The message is the subject followed by the problem. */
export const warnOnce = (code: WarningCode, subject: string, problem: string): void => {
  const key = `${code} ${subject}`;
  // Each thread or process evaluates a definition again, after the main thread has already warned about it.
  if (reported.has(key) || isModuleLoading()) return;
  if (reported.size >= rememberedMax) reported.clear();
  reported.add(key);
  process.emitWarning(`${subject} ${problem}`, { type: 'IsochronWarning', code });
};
