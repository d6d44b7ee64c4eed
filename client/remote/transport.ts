/** Builds the URL paths of the actors behind an `httpHandler`, and declares the `fetch` function that requests them. */

export type FetchInit = RequestInit & { readonly headers: Record<string, string> };

/** Sends a request to a path below the handler's URL. */
export type Fetch = (path: string, init: FetchInit) => Promise<Response>;

export interface ActorAddress {
  readonly actor: string;
  readonly key: string;
}

export const actorPath = ({ actor, key }: ActorAddress): string => {
  const encodedKey = encodeURIComponent(key);
  // Some proxies decode slashes in the path, which would change the key. Repeating the key in the query lets the
  // handler detect that.
  const query = /[/\\]/.test(key) ? `?actor-key=${encodedKey}` : '';
  return `${encodeURIComponent(actor)}/${encodedKey}${query}`;
};
