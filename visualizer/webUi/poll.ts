/** Refreshes a view periodically. */
import { uiErrorText } from './commands/outcome.ts';

/**
 * Polls while the tab is visible. Returns a function that stops polling and aborts the signal.
 * @param showError is called after each refresh, with its error or an empty string. By default, errors go to the console.
 */
export const poll = (
  intervalMs: number | (() => number),
  refresh: (signal: AbortSignal) => Promise<void>,
  showError = (message: string): unknown => message && reportError(message),
): (() => void) => {
  const controller = new AbortController();
  const { signal } = controller;
  let timer: ReturnType<typeof setTimeout>;
  const tick = async (): Promise<void> => {
    if (document.hidden) return document.addEventListener('visibilitychange', tick, { once: true, signal });
    const message = await refresh(signal).then(() => '', uiErrorText);
    if (signal.aborted) return;
    showError(message);
    timer = setTimeout(tick, typeof intervalMs === 'number' ? intervalMs : intervalMs());
  };
  timer = setTimeout(tick);
  return () => {
    controller.abort();
    clearTimeout(timer);
  };
};
