/** Polls the list of people who share a folder. While the server is unreachable, the last known list is kept. */
import type { RegionAnswers } from '../../../replication/index.ts';
import type { Folder } from './folders.svelte.ts';

const pollMs = 15_000;

export class FolderMembers {
  people = $state.raw<RegionAnswers['people']>();
  readonly #folder: Folder;

  constructor(folder: Folder) {
    this.#folder = folder;
  }

  accessLevel(region: string): 'write' | 'read' {
    return this.people?.people.find((person) => person.region === region)?.may ?? 'write';
  }

  async refresh(): Promise<void> {
    this.people = await this.#folder.request({ ask: 'people' }).catch(() => this.people);
  }

  /** Starts polling. Returns a function that stops it. */
  follow(): () => void {
    void this.refresh();
    const timer = setInterval(() => void this.refresh(), pollMs);
    return () => clearInterval(timer);
  }
}
