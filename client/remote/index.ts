/**
 * The `isochron/remote` entry point: a typed client for the keyed actors behind `httpHandler`. It uses only web APIs,
 * so it runs in browsers and in other services.
 */
import { RemoteActorRef } from './ref.ts';
import { Subscriptions } from './subscriptions.ts';
import { actorPath, type Fetch } from './transport.ts';
import type { Definition, RemoteConnection, RemoteRef } from './types.ts';

export { HttpError } from './responses.ts';
export type {
  ConnectionState,
  RemoteConnection,
  RemoteOutcome,
  RemoteRef,
  RemoteRequestOptions,
  RemoteView,
} from './types.ts';

import { connectOptions } from '../../protocol/libraryOptions.ts';
import { refuseUnknownOptions } from '../../protocol/optionNames.ts';

/** The options of `connect`. */
export interface ConnectOptions {
  /** Replaces the global `fetch`, for example to add an `Authorization` header. It is called again for each retry. */
  readonly fetch?: (url: string, init: RequestInit & { readonly headers: Record<string, string> }) => Promise<Response>;
}

/** The keyed actors behind one URL. */
export interface RemoteActors<Actors extends Record<keyof Actors, Definition>> {
  /**
   * Returns a reference, without contacting the server. The same name and key give the same object, so a React
   * component can call this while it renders.
   * @throws TypeError if the key cannot be part of a URL
   */
  actor<Name extends keyof Actors & string>(name: Name, key: string): RemoteRef<Actors[Name]>;
}

/** The result of `connect`. */
export interface RemoteClient<Actors extends Record<keyof Actors, Definition>> extends RemoteActors<Actors> {
  /** The state of the event stream that all subscriptions of this client share. */
  readonly connection: RemoteConnection;
}

/**
 * Creates a client for the `httpHandler` that is mounted at `url`. Pass the type of the handler's actors, as in
 * `connect<typeof actors>('/actors')`.
 * @throws TypeError if `url` is invalid
 */
export const connect = <Actors extends Record<keyof Actors, Definition> = Record<string, Definition>>(
  url: string | URL,
  options: ConnectOptions = {},
): RemoteClient<Actors> => {
  refuseUnknownOptions('connect', options, connectOptions);
  const baseUrl = String(url).replace(/\/+$/, '');
  // A relative URL is allowed even outside a browser, because pages are also rendered on servers.
  if (!/^(https?:\/\/[^/?#]+|(?=\/)|$)[^?#]*$/.test(baseUrl))
    throw new TypeError(`the URL must start with http://, https:// or /, and have no query; got '${baseUrl}'`);
  const fetchPath: Fetch = async (path, init) => (options.fetch ?? fetch)(`${baseUrl}/${path}`, init);
  const subscriptions = new Subscriptions(fetchPath);
  const refs = new Map<string, WeakRef<RemoteActorRef>>();
  const cleanupRegistry = new FinalizationRegistry<string>((path) => {
    if (refs.get(path)?.deref() === undefined) refs.delete(path);
  });
  const actor = (name: string, key: string): RemoteActorRef => {
    // URL parsers treat the keys `.` and `..` as relative path segments, even if they are percent-encoded.
    if (typeof key !== 'string' || ['', '.', '..'].includes(key))
      throw new TypeError(`the key must be a string other than '', '.' and '..'; got ${JSON.stringify(key)}`);
    const address = { actor: name, key };
    const path = actorPath(address);
    const existingRef = refs.get(path)?.deref();
    if (existingRef !== undefined) return existingRef;
    const ref = new RemoteActorRef(address, fetchPath, subscriptions);
    refs.set(path, new WeakRef(ref));
    cleanupRegistry.register(ref, path);
    return ref;
  };
  return { actor, connection: subscriptions.connection } as unknown as RemoteClient<Actors>;
};
