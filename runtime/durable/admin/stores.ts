/**
 * Reads everything that durable actors have stored in a database, on a NATS server or in a backup. Reading changes
 * nothing, and processes may keep running. The option `cut` requests a point-in-time snapshot from a server. The
 * commands that write get their connection from `openServer`.
 */
import { existsSync } from 'node:fs';
import { standaloneClusterName } from '../../../bus/findProcesses.ts';
import type { StoredItem } from '../../../storage/actorStorage.ts';
import type { Broker } from '../../../storage/broker.ts';
import { RestoreMarkers } from '../../../storage/distributed/restoreMarkers.ts';
import { type ReadItemsOptions, readShardCounts, readSharedItems } from '../../../storage/distributed/storedItems.ts';
import { readApplicationEntries, readLocalItems } from '../../../storage/embedded/storedItems.ts';
import { StoreError } from '../../../storage/errors.ts';
import { JetStreamBroker, openBroker } from '../../../storage/jetstream/broker.ts';
import {
  connectJetStream,
  type JetStreamOptions,
  SharedJetStream,
  type StreamOptions,
} from '../../../storage/jetstream/connection.ts';
import { checkStoreIsRestored, RestoreUnfinishedError } from '../../../storage/restoreMarker.ts';
import { openStoreCopy } from '../../../storage/sqlite/copyStore.ts';
import type { Store } from '../../../storage/store.ts';
import type { Clock } from '../../../timing/clock.ts';
import { createClock } from '../../clock/clock.ts';
import { withInlinePages } from '../activation/requests/inlinePages.ts';
import { isBackup, readBackup } from './backup.ts';
import { openFileSpool } from './fileSpool.ts';

/** The wording with which SQLite's integrity check reports an index that disagrees with its table. */
const indexDamagePattern = /(missing from|entries in|entry in) index/;
const indexAdvice =
  'Stop the application, copy the file, and rebuild its indexes by running REINDEX in the sqlite3 shell. If that fails, restore a backup';

/** Reports a failure under the name of the user's file, because the temporary copy no longer exists. */
const openDatabaseCopy = (file: string): ReturnType<typeof openStoreCopy> => {
  try {
    return openStoreCopy(file);
  } catch (error) {
    if (!(error instanceof StoreError) || error.code !== 'STORE_UNREADABLE') throw error;
    const { code, reason } = error;
    throw new StoreError(code, file, indexDamagePattern.test(reason) ? `${reason}. ${indexAdvice}` : reason, error);
  }
};

export interface ItemSource {
  readonly items: () => AsyncIterable<StoredItem>;
  readonly close: () => void | Promise<void>;
}

export const isServerUrl = (location: string): boolean => /^(?:nats|tls|wss?):\/\//i.test(location);

/** The credentials, TLS settings and JetStream options for a server URL. */
export type ServerOptions = Omit<JetStreamOptions, 'servers' | 'node'> &
  StreamOptions & {
    /** @internal The cluster whose application stored the actors. By default, the application has no cluster. */
    readonly cluster?: string;
  };

/** Returns the cluster name that the server's stream names and subjects contain. */
export const clusterOf = (login: ServerOptions | undefined): string => login?.cluster ?? standaloneClusterName;

/** Connects to a NATS server for writing. New streams get the replica count that an application would give them. */
export const openServer = async (
  servers: string,
  login: ServerOptions | undefined,
  clientName: string,
  clock: Clock,
): Promise<{ readonly broker: Broker; readonly close: () => void }> => {
  const jetStream = new SharedJetStream({ ...login, servers, node: clientName, waitsForServer: false }, clock);
  return { broker: await openBroker(jetStream, clock), close: () => jetStream.close() };
};

/** Reads the items on a server, in the form that a backup stores. @throws StorageLostError, RestoreUnfinishedError */
export async function* readServerItems(
  broker: Broker,
  cluster: string,
  clock: Clock,
  options: ReadItemsOptions = {},
): AsyncGenerator<StoredItem> {
  const checkNoRestoreIsUnfinished = async (): Promise<void> => {
    if ((await new RestoreMarkers(broker, cluster).find()).length > 0) throw new RestoreUnfinishedError('this server');
  };
  await checkNoRestoreIsUnfinished();
  yield* withInlinePages(readSharedItems(broker, cluster, clock, options));
  await checkNoRestoreIsUnfinished();
  yield* readShardCounts(broker, cluster, clock);
}

/** Reads the items in a database, in the form that a backup stores. */
export async function* readDatabaseItems(store: Pick<Store, 'get' | 'getOr' | 'keys'>): AsyncGenerator<StoredItem> {
  yield* withInlinePages(readLocalItems(store));
  yield* readApplicationEntries(store);
}

/** @param location the server URL, or the path of a database or a backup */
export const openItemSource = async (
  location: string,
  login: ServerOptions = {},
  { cut }: Pick<ReadItemsOptions, 'cut'> = {},
): Promise<ItemSource> => {
  if (isServerUrl(location)) {
    const connection = await connectJetStream({ ...login, servers: location, node: 'reader' });
    const clock = createClock();
    const broker = new JetStreamBroker(connection, { replicas: 1, domain: login.domain }, clock);
    async function* items(): AsyncGenerator<StoredItem> {
      // The spool buffers the records in a temporary file instead of in memory.
      const { spool, close } = openFileSpool();
      try {
        yield* readServerItems(broker, clusterOf(login), clock, { cut, spool });
      } finally {
        close();
      }
    }
    return { items, close: () => connection.close() };
  }
  if (existsSync(location) && (await isBackup(location))) return { items: () => readBackup(location), close: () => {} };
  const store = openDatabaseCopy(location);
  checkStoreIsRestored(store, location);
  return { items: () => readDatabaseItems(store), close: () => store.close() };
};
