/**
 * Fetches the recent log lines of nodes that are not run by a local `up`. They are written to a folder in the layout
 * that `up` uses, so that `LogReader` can read both.
 */
import { appendFileSync, mkdtempSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { askVerb } from '../../bus/askVerb.ts';
import type { Connection } from '../actorRouting.ts';
import { settleRequest } from '../status/gather.ts';

/** The timeout is longer than usual because a reply may contain many lines. */
const requestOptions = { timeoutMs: 2_000 };

export class RemoteLogs {
  readonly folder = mkdtempSync(join(tmpdir(), 'isochron-logs-'));
  readonly #bus: Connection['bus'];
  /** The next line number for each node. */
  readonly #nextLineByNode: Map<string, number>;

  constructor(bus: Connection['bus'], names: readonly string[]) {
    this.#bus = bus;
    this.#nextLineByNode = new Map(names.map((name) => [name, 0]));
  }

  /**
   * Fetches the lines written since the last call.
   * @returns the nodes that did not reply
   */
  async fetch(): Promise<readonly string[]> {
    const didReply = await Promise.all([...this.#nextLineByNode.keys()].map((name) => this.#fetchFromNode(name)));
    return [...this.#nextLineByNode.keys()].filter((_, index) => !didReply[index]);
  }

  async #fetchFromNode(name: string): Promise<boolean> {
    for (;;) {
      const from = this.#nextLineByNode.get(name) ?? 0;
      const { value } = await settleRequest(askVerb(this.#bus, name, 'log.read', { from }, requestOptions));
      if (value === undefined) return false;
      this.#nextLineByNode.set(name, value.next);
      if (value.lines.length === 0) return true;
      appendFileSync(join(this.folder, `${name}.ndjson`), value.lines.map((line) => `${line}\n`).join(''));
    }
  }
}
