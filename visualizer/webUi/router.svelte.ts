/** The router. The URL fragment holds the current view. */

export type ViewName = 'cluster' | 'sequence' | 'actors' | 'members' | 'programs' | FolderView;
/** The views for synced folders. */
export type FolderView = 'folders' | 'conflicts' | 'versions';
const views: readonly ViewName[] = [
  'cluster',
  'sequence',
  'actors',
  'members',
  'programs',
  'folders',
  'conflicts',
  'versions',
];

export class Router {
  #params = $state.raw(readFragment());

  constructor() {
    addEventListener('hashchange', () => {
      this.#params = readFragment();
    });
  }

  get view(): ViewName {
    const view = this.#params.get('view');
    return views.find((candidate) => candidate === view) ?? 'cluster';
  }

  /** The id of the open actor, such as `validator-1/election`. */
  get actor(): string | undefined {
    return this.#params.get('actor') ?? undefined;
  }

  /** The actor id to select when a supervision tree opens. */
  get selected(): string | undefined {
    return this.#params.get('selected') ?? undefined;
  }

  /** The lane to which a pool's page is restricted. */
  get lane(): string | undefined {
    return this.#params.get('lane') || undefined;
  }

  /** The index of the open synced folder. */
  get folder(): number {
    return Number(this.#params.get('folder') ?? 0);
  }

  /** The file or subfolder to which the view is restricted. */
  get path(): string {
    return this.#params.get('path') ?? '';
  }

  /** Builds the `href` of a view. */
  href(view: ViewName, actor?: string): string {
    return this.#hrefWith({ view, actor });
  }

  /** Builds the `href` of a node's or a supervisor's tree. */
  treeHref(root: string, selected?: string): string {
    return this.#hrefWith({ view: 'actors', actor: root, selected });
  }

  laneHref(pool: string, lane: string): string {
    return this.#hrefWith({ view: 'actors', actor: pool, lane: lane || undefined });
  }

  folderHref(view: FolderView, folder: number, path?: string): string {
    return this.#hrefWith({ view, folder: folder === 0 ? undefined : String(folder), path: path || undefined });
  }

  #hrefWith(params: Readonly<Record<string, string | undefined>>): string {
    const parts = new URLSearchParams(this.#params);
    for (const name of ['view', 'actor', 'selected', 'lane', 'folder', 'path']) parts.delete(name);
    for (const [name, value] of Object.entries(params)) if (value !== undefined) parts.set(name, value);
    // Slashes are left unescaped for readability: `actor=validator-1/election`.
    return `#${parts.toString().replaceAll('%2F', '/')}`;
  }

  open(view: ViewName, actor?: string): void {
    location.hash = this.href(view, actor);
  }
}

const readFragment = (): URLSearchParams => new URLSearchParams(location.hash.slice(1));
