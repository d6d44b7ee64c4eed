/** Refreshes a view periodically. */
import { uiErrorText } from './commands/outcome.ts';

/** Polls while the tab is visible. Returns a function that stops polling and aborts the signal. */
export const poll = (
  intervalMs: number,
  refresh: (signal: AbortSignal) => Promise<void>,
  showError: (message: string) => void,
): (() => void) => {
  const controller = new AbortController();
  const { signal } = controller;
  let timer: ReturnType<typeof setTimeout>;
  const tick = async (): Promise<void> => {
    const message = document.hidden ? undefined : await refresh(signal).then(() => '', uiErrorText);
    if (signal.aborted) return;
    if (message !== undefined) showError(message);
    timer = setTimeout(tick, intervalMs);
  };
  timer = setTimeout(tick);
  return () => {
    controller.abort();
    clearTimeout(timer);
  };
};
