/** The URLs of a handler, and the `fetch` that reaches them. */

export type FetchInit = RequestInit & { readonly headers: Record<string, string> };

/** Sends a request to a path below the handler's URL. */
export type Fetch = (path: string, init: FetchInit) => Promise<Response>;

export interface ActorAddress {
  readonly actor: string;
  readonly key: string;
}

export const actorPath = ({ actor, key }: ActorAddress): string => {
  const encodedKey = encodeURIComponent(key);
  // Some proxies decode the slashes in a path, but leave its query alone. With the key in both, the handler notices.
  const query = /[/\\]/.test(key) ? `?actor-key=${encodedKey}` : '';
  return `${encodeURIComponent(actor)}/${encodedKey}${query}`;
};
