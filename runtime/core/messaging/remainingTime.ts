import type { Clock } from '../../../timing/clock.ts';

/** Returns a function that yields the options of a call, with the time since now deducted from their timeout. */
export const withRemainingTime = <Options extends { readonly withinMs?: number | undefined }>(
  clock: Clock,
  options: Options,
): (() => Options) => {
  const { withinMs } = options;
  if (withinMs === undefined) return () => options;
  const startedAtMs = clock.elapsed();
  return () => ({ ...options, withinMs: Math.max(0, withinMs - Math.floor(clock.elapsed() - startedAtMs)) });
};
