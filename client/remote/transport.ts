/** The URLs of a handler, and the `fetch` that reaches them. */

export type FetchInit = RequestInit & { readonly headers: Record<string, string> };

/** Sends a request to a path below the handler's URL. */
export type Fetch = (path: string, init: FetchInit) => Promise<Response>;

export interface ActorAddress {
  readonly actor: string;
  readonly key: string;
}

export const pathOf = ({ actor, key }: ActorAddress): string => {
  const encodedKey = encodeURIComponent(key);
  // Some proxies decode a path, but leave its query alone. The handler compares the two.
  const query = /[/\\]/.test(key) ? `?actor-key=${encodedKey}` : '';
  return `${encodeURIComponent(actor)}/${encodedKey}${query}`;
};
