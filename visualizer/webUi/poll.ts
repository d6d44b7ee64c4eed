/** Refreshes a view periodically. */
import { errorText } from '../../protocol/errors.ts';

/** Polls while the tab is visible. Returns a function that stops polling. */
export const poll = (
  intervalMs: number,
  refresh: () => Promise<void>,
  showError: (message: string) => void,
): (() => void) => {
  let isClosed = false;
  let timer: ReturnType<typeof setTimeout>;
  const tick = async (): Promise<void> => {
    if (!document.hidden)
      await refresh().then(
        () => showError(''),
        (error) => showError(errorText(error)),
      );
    if (!isClosed) timer = setTimeout(tick, intervalMs);
  };
  timer = setTimeout(tick);
  return () => {
    isClosed = true;
    clearTimeout(timer);
  };
};
