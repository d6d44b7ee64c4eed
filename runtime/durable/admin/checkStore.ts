/** The library form of `isochron check`. Its modules load on first use, because a running application needs none of them. */
import type { NamedDefinition } from '../keyed/queries/storedActor.ts';
import type { StoreCheck } from './checkStored.ts';
import type { ServerOptions } from './stores.ts';

/**
 * Lists the stored actors that could not continue with these definitions, as `isochron check` does. It changes nothing.
 * @param location the path of a SQLite store or a backup, or the URL of a NATS server
 * @param login the credentials and TLS settings for a server
 */
export const checkStore = async (
  definitions: readonly NamedDefinition[],
  location: string,
  login?: ServerOptions,
): Promise<StoreCheck> => {
  const { openItemSource } = await import('./stores.ts');
  const { checkStoredActors } = await import('./checkStored.ts');
  const source = await openItemSource(location, login);
  try {
    return await checkStoredActors(definitions, source.items());
  } finally {
    await source.close();
  }
};
