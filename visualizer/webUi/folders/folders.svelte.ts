/** The client for the synced-folder API of the web UI server. */

import type { Conflict, RegionAnswers, RegionQuestion, RegionStatus } from '../../../replication/index.ts';
import { describeDelivery, unsyncedRestoreText } from '../../../replication/messages/summary.ts';
import { callServer } from '../callServer.ts';
import type { Command } from '../commands/command.svelte.ts';
import { type Outcome, uiErrorText } from '../commands/outcome.ts';
import { poll } from '../poll.ts';
import { countText, escapeControlChars } from '../text.ts';

export type RestoreRequest = Omit<Extract<RegionQuestion, { ask: 'restore' }>, 'ask'>;

/** A conflict. If it is in a Git repository, `command` is the shell command that merges both sides. */
export type ConflictWithCommand = Conflict & { readonly command?: string };

type Transfer = RegionStatus['moving'][number];

interface FolderInfo {
  readonly name: string;
  readonly path: string;
  /** The path, quoted for use in a shell command. */
  readonly word: string;
}

const pollMs = 1_000;
/** A folder that is not syncing is polled less often, because each request reads its database from disk. */
const idlePollMs = 5_000;

export class Folder {
  readonly name: string;
  readonly path: string;
  readonly quotedPath: string;
  status = $state.raw<RegionStatus>();
  /** The error from the last status request. */
  errorMessage = $state('');
  /**
   * The peak numbers of pending uploads (`queued`) and downloads (`due`) since each queue was last empty. The progress
   * bars use these as their totals.
   */
  peakQueues = $state.raw({ queued: 0, due: 0 });
  /** The time and byte count at which each running transfer was first seen, by path. */
  #transferStarts: ReadonlyMap<string, { readonly atMs: number; readonly bytes: number }> = new Map();
  readonly #index: number;

  constructor({ name, path, word: quotedPath }: FolderInfo, index: number) {
    this.name = name;
    this.path = path;
    this.quotedPath = quotedPath;
    this.#index = index;
    // A folder is polled for as long as the tab is open.
    const intervalMs = (): number => (this.status?.isRunning === true ? pollMs : idlePollMs);
    poll(intervalMs, () => this.refresh());
  }

  /**
   * Sends a request to the folder's replica. The `ask` field names the method.
   * @throws Error with the replica's message
   */
  async request<Q extends RegionQuestion>(question: Q): Promise<RegionAnswers[Q['ask']]> {
    return (await callServer('folders', { folder: this.#index, question })) as RegionAnswers[Q['ask']];
  }

  async refresh(): Promise<void> {
    try {
      this.status = await this.request({ ask: 'status' });
      this.errorMessage = '';
      this.#trackProgress(this.status);
    } catch (error) {
      this.errorMessage = (error as Error).message;
    }
  }

  /** Completes the report of a local change with whether it will reach the other computers. */
  async describeChange(text: string): Promise<string> {
    await this.refresh();
    return this.status === undefined || this.errorMessage !== ''
      ? `${text}; it is unknown whether other computers will get the change.`
      : `${text}; ${describeDelivery(this.status)}.`;
  }

  async describeRestore({
    failed,
    newer,
    removed,
    restored,
    same,
    unsynced = [],
  }: RegionAnswers['restore']): Promise<Outcome> {
    const syncedCount = restored.length - unsynced.length;
    const parts = [
      { count: syncedCount, outcome: 'restored' },
      { count: removed.length, outcome: 'deleted' },
      { count: same, outcome: 'unchanged' },
      { count: newer.length, outcome: 'created later and kept' },
      { count: unsynced.length, outcome: unsyncedRestoreText },
      { count: failed.length, outcome: 'not restored' },
    ] as const;
    const counts = parts
      .filter(({ count }) => count > 0)
      .map(({ count, outcome }) => `${countText(count, 'file')} ${outcome}`)
      .join(', ');
    const summary = syncedCount + removed.length > 0 ? await this.describeChange(counts) : counts;
    const reasons = failed.map(({ path, reason }) => `${escapeControlChars(path)}: ${uiErrorText(reason)}`);
    return { kind: failed.length > 0 ? 'failed' : 'succeeded', text: [summary, ...reasons].join('\n') };
  }

  describeDeletion(subject: string): string {
    return `Delete ${subject} on ${this.status?.may === 'read' ? 'this computer' : 'all computers'}`;
  }

  /** Asks the user, and then confirms the mass deletion with this ID, or else the loss of the hidden files too. */
  confirmDeletion(command: Command, subject: string, id?: string): void {
    const send = async (): Promise<undefined> => {
      await this.request({ ask: 'allowDeletions', id });
      await this.refresh();
    };
    const question = `${this.describeDeletion(subject)}?`;
    const loss =
      'Continue only if you meant to delete these files. They can be restored as old versions only for a limited time.';
    void command.run(send, { confirm: { question, loss, action: 'Delete' } });
  }

  /** Estimates the remaining time of a transfer. Returns undefined until it has made progress. */
  remainingMs({ bytes, of: totalBytes, path }: Transfer): number | undefined {
    const start = this.#transferStarts.get(path);
    const transferredBytes = bytes - (start?.bytes ?? bytes);
    return start === undefined || transferredBytes <= 0
      ? undefined
      : ((Date.now() - start.atMs) / transferredBytes) * (totalBytes - bytes);
  }

  #trackProgress({ due, moving: transfers, queued }: RegionStatus): void {
    const { peakQueues } = this;
    this.peakQueues = {
      queued: queued === 0 ? 0 : Math.max(queued, peakQueues.queued),
      due: due === 0 ? 0 : Math.max(due, peakQueues.due),
    };
    const now = Date.now();
    this.#transferStarts = new Map(
      transfers.map(({ bytes, path }) => [path, this.#transferStarts.get(path) ?? { atMs: now, bytes }]),
    );
  }
}

export class Folders {
  all = $state.raw<readonly Folder[]>([]);
  /** Whether the user may resolve conflicts, restore files and confirm deletions. */
  canEdit = $state(false);
  /** The error from loading the folder list. */
  errorMessage = $state('');

  constructor() {
    void this.#loadFolders();
  }

  async #loadFolders(): Promise<void> {
    try {
      const { as: role, folders } = (await callServer('folders')) as {
        readonly as: string;
        readonly folders: readonly FolderInfo[];
      };
      this.canEdit = role === 'operator';
      this.all = folders.map((info, index) => new Folder(info, index));
    } catch (error) {
      this.errorMessage = (error as Error).message;
    }
  }
}
