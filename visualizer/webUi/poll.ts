/** Refreshes a view periodically. */
import { errorText } from '../../protocol/errors.ts';

/** Polls while the tab is visible. Returns a function that stops polling. */
export const poll = (everyMs: number, ask: () => Promise<void>, showError: (message: string) => void): (() => void) => {
  let isClosed = false;
  let timer: ReturnType<typeof setTimeout>;
  const again = async (): Promise<void> => {
    if (!document.hidden)
      await ask().then(
        () => showError(''),
        (error) => showError(errorText(error)),
      );
    if (!isClosed) timer = setTimeout(again, everyMs);
  };
  timer = setTimeout(again);
  return () => {
    isClosed = true;
    clearTimeout(timer);
  };
};
