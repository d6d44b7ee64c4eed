/**
 * The part of the address after `#`, which browsers send to no server: the login, and what the page shows. A link to a
 * view therefore gives away the login that it holds.
 */
import type { Login, Rights } from './bus.ts';

export type PageView = 'cluster' | 'actors' | 'members' | 'programs' | FolderView;
/** Of replicated folders. */
export type FolderView = 'folders' | 'conflicts' | 'versions';
const views: readonly PageView[] = ['cluster', 'actors', 'members', 'programs', 'folders', 'conflicts', 'versions'];
const rights: readonly Rights[] = ['operator', 'viewer'];

export class PageAddress {
  #parts = $state.raw(read());

  constructor() {
    addEventListener('hashchange', () => {
      this.#parts = read();
    });
  }

  /** Undefined when the address has none. */
  get login(): Login | undefined {
    const found = rights.find((one) => this.#parts.has(one));
    return found && { rights: found, seed: this.#parts.get(found) ?? '' };
  }

  get view(): PageView {
    const view = this.#parts.get('view');
    return views.find((one) => one === view) ?? 'cluster';
  }

  /** The actor that is open: `validator-1/election`. */
  get actor(): string | undefined {
    return this.#parts.get('actor') ?? undefined;
  }

  /** The replicated folder that is open, by its place in the list. */
  get folder(): number {
    return Number(this.#parts.get('folder') ?? 0);
  }

  /** What the view shows of it: a file, or a folder inside. */
  get path(): string {
    return this.#parts.get('path') ?? '';
  }

  /** An address for links. */
  to(view: PageView, actor?: string): string {
    return this.#with({ view, actor });
  }

  toFolder(view: FolderView, folder: number, path?: string): string {
    return this.#with({ view, folder: folder === 0 ? undefined : String(folder), path: path || undefined });
  }

  #with(shown: Readonly<Record<string, string | undefined>>): string {
    const parts = new URLSearchParams(this.#parts);
    for (const name of ['view', 'actor', 'folder', 'path']) parts.delete(name);
    for (const [name, value] of Object.entries(shown)) if (value !== undefined) parts.set(name, value);
    // Slashes stay readable: `actor=validator-1/election`.
    return `#${parts.toString().replaceAll('%2F', '/')}`;
  }

  open(view: PageView, actor?: string): void {
    location.hash = this.to(view, actor);
  }
}

const read = (): URLSearchParams => new URLSearchParams(location.hash.slice(1));
