/** A polled list with a filter and pages. Both are stored in the browser's history entry, so going back restores them. */
import { poll } from '../poll.ts';

export const pageSize = 100;
const refreshMs = 3_000;

export interface Page {
  readonly total: number;
  /** The cursor of the next page, if there is one. */
  readonly next?: string | undefined;
}

interface Position<Filter> {
  readonly filter: Partial<Filter>;
  /** Where each previous page ended. */
  readonly cursors: readonly string[];
}

export class PagedList<Filter, Reply extends Page> {
  readonly #name: string;
  #requested = $state.raw<Position<Filter>>({ filter: {}, cursors: [] });
  /** The latest reply with its own position, so that labels and commands refer to what the screen shows. */
  latest = $state.raw<Position<Filter> & { readonly page: Reply }>();
  errorMessage = $state('');
  readonly filter = $derived(this.#requested.filter);
  /** The reply to an earlier filter is shown while the next one loads, but not if that has failed. */
  readonly shown = $derived(this.errorMessage === '' || this.latest?.filter === this.filter ? this.latest : undefined);
  /** The number of matching rows, which is unknown while the list cannot be read. */
  readonly total = $derived(this.errorMessage === '' ? this.latest?.page.total : undefined);

  /** Must be called while a component is initialised. */
  constructor(
    name: string,
    load: (filter: Partial<Filter>, after: string | undefined, signal: AbortSignal) => Promise<Reply>,
  ) {
    this.#name = name;
    this.#requested = history.state?.[name] ?? this.#requested;
    $effect(() => {
      const { filter, cursors } = this.#requested;
      const refresh = async (signal: AbortSignal): Promise<void> => {
        const page = await load(filter, cursors.at(-1), signal);
        if (!signal.aborted) this.latest = { filter, cursors, page };
      };
      return poll(refreshMs, refresh, (message) => (this.errorMessage = message));
    });
  }

  filterBy(change: Partial<Filter>): void {
    this.goTo([], { ...this.filter, ...change });
  }

  goTo(cursors: readonly string[], filter = this.filter): void {
    // Effects call this method, and reading `#requested` after writing it would make them trigger themselves.
    const position = { filter, cursors };
    this.#requested = position;
    history.replaceState({ ...history.state, [this.#name]: position }, '');
  }

  reload(): void {
    this.#requested = { ...this.#requested };
  }
}
