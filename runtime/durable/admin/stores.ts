/**
 * Reads everything that durable actors have stored in a database, on a NATS server or in a backup. Reading changes
 * nothing, and processes may keep running. The option `cut` requests a point-in-time snapshot from a server.
 */
import { existsSync } from 'node:fs';
import { standaloneClusterName } from '../../../bus/findProcesses.ts';
import type { StoredItem } from '../../../storage/actorStorage.ts';
import type { Broker } from '../../../storage/broker.ts';
import { type ReadItemsOptions, readSharedItems } from '../../../storage/distributed/storedItems.ts';
import { readLocalItems } from '../../../storage/embedded/storedItems.ts';
import { JetStreamBroker, openBroker } from '../../../storage/jetstream/broker.ts';
import {
  connectJetStream,
  type JetStreamOptions,
  SharedJetStream,
  type StreamOptions,
} from '../../../storage/jetstream/connection.ts';
import { openStoreCopy } from '../../../storage/sqlite/copyStore.ts';
import type { Clock } from '../../../timing/clock.ts';
import { createClock } from '../../clock/clock.ts';
import { withInlinePages } from '../activation/requests/inlinePages.ts';
import { isBackup, readBackup } from './backup.ts';
import { openFileSpool } from './fileSpool.ts';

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

export const clusterOf = (login: ServerOptions | undefined): string => login?.cluster ?? standaloneClusterName;

/** Connects to a NATS server for writing. New streams get the replica count that an application would give them. */
export const openServer = async (
  servers: string,
  login: ServerOptions | undefined,
  node: string,
  clock: Clock,
): Promise<{ readonly broker: Broker; readonly close: () => void }> => {
  const jetStream = new SharedJetStream({ ...login, servers, node, waitsForServer: false }, clock);
  return { broker: await openBroker(jetStream, clock), close: () => jetStream.close() };
};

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
      const { spool, close } = openFileSpool();
      try {
        yield* withInlinePages(readSharedItems(broker, clusterOf(login), clock, { cut, spool }));
      } finally {
        close();
      }
    }
    return { items, close: () => connection.close() };
  }
  if (existsSync(location) && (await isBackup(location))) return { items: () => readBackup(location), close: () => {} };
  const store = openStoreCopy(location);
  return { items: () => withInlinePages(readLocalItems(store)), close: () => store.close() };
};
