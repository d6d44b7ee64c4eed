/** Collects process warnings instead of printing them. */
import { onTestFinished, vi } from 'vitest';

/** Returns the messages of the warnings that are emitted until the test ends. */
export const captureWarnings = (): string[] => {
  const messages: string[] = [];
  const spy = vi.spyOn(process, 'emitWarning').mockImplementation((message) => void messages.push(String(message)));
  onTestFinished(() => spy.mockRestore());
  return messages;
};
