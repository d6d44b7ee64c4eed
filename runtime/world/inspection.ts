/** Makes an application without NATS reachable by the CLI and the web UI (docs/web-ui.md). */
import type { MemoryHub } from '../../bus/memory.ts';
import { errorText } from '../../protocol/errors.ts';
import { emitWarningOnce } from '../../protocol/warnings.ts';
import type { Random } from './world.ts';

/** Whether `ISOCHRON_INSPECT` is `1`, `true` or the path of a socket directory. */
export const isInspectionRequested = (env: Readonly<Record<string, string | undefined>>): boolean =>
  /^(1$|true$|\/)/.test(env.ISOCHRON_INSPECT ?? '');

export const warnNotInspectable = (reason: string): void =>
  emitWarningOnce('ISOCHRON_NOT_INSPECTABLE', 'createSystem', `cannot accept local connections: ${reason}`);

/**
 * Listens on a local socket for the CLI and the web UI, and returns a function that stops listening. A failure only
 * causes a warning, because the application can run without inspection.
 */
export const acceptInspectors = async (
  hub: MemoryHub,
  name: string,
  random: Random,
): Promise<(() => void) | undefined> => {
  try {
    const { listenLocally } = await import('../../bus/local/sockets.ts');
    return await listenLocally(hub, { name, random, env: process.env });
  } catch (error) {
    warnNotInspectable(errorText(error));
    return undefined;
  }
};
