/** Lets the open view add its own results to the search dialog. */

export interface SearchResult {
  readonly title: string;
  readonly detail: string;
  readonly open: () => void;
}

export type Finder = (query: string) => readonly SearchResult[];

export const searchScope = $state<{ find: Finder | undefined }>({ find: undefined });
