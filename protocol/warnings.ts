/** Emits process warnings without repeating them. This file also runs in the browser. */

const emittedWarnings = new Set<string>();

/** Warns once for each code and subject. The message is the subject followed by the problem. */
export const emitWarningOnce = (code: string, subject: string, problem: string): void => {
  const key = `${code} ${subject}`;
  if (emittedWarnings.has(key)) return;
  emittedWarnings.add(key);
  const message = `${subject} ${problem}`;
  if (typeof process === 'object' && process.emitWarning)
    process.emitWarning(message, { type: 'IsochronWarning', code });
  // biome-ignore lint/suspicious/noConsole: A browser has no process warnings.
  else console.warn(`IsochronWarning: ${message}`);
};
