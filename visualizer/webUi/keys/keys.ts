/** Queries the keys and dead letters of a keyed actor without activating any instance. */

import { askVerb } from '../../../bus/askVerb.ts';
import { listKeysAfterScan } from '../../../protocol/supervisor/keyListing.ts';
import type { VerbReply, VerbRequest } from '../../../protocol/verbs.ts';
import type { BrowserBus } from '../bus.ts';

export type KeysReply = VerbReply<'actor.keys'>;
export type ListedKey = NonNullable<KeysReply['actors']>[number];
export type KeysQuery = Omit<VerbRequest<'actor.keys'>, 'id' | 'details'>;
export type ListedDeadLetter = VerbReply<'actor.letters'>['letters'][number];

const auditClientName = 'visualizer';

export class KeyedActorClient {
  readonly #bus: BrowserBus;
  readonly #node: string;
  /** The id of the supervised child that hosts the instances, such as `shop/order`. */
  readonly id: string;

  constructor(bus: BrowserBus, id: string) {
    this.#bus = bus;
    this.id = id;
    this.#node = id.slice(0, id.indexOf('/'));
  }

  /** @param onProgress is called while the process is still reading its records. It may throw to stop waiting. */
  find(query: KeysQuery, onProgress: (readCount: number) => void): Promise<KeysReply> {
    return listKeysAfterScan(
      (request, options) => askVerb(this.#bus, this.#node, 'actor.keys', request, options),
      { ...query, id: this.id, details: true, work: true },
      onProgress,
    );
  }

  definition(): Promise<VerbReply<'actor.definition'>> {
    return askVerb(this.#bus, this.#node, 'actor.definition', { id: this.id });
  }

  letters(limit?: number): Promise<VerbReply<'actor.letters'>> {
    return askVerb(this.#bus, this.#node, 'actor.letters', { id: this.id, limit });
  }

  resend(letterNumber: number): Promise<VerbReply<'actor.resend'>> {
    return askVerb(this.#bus, this.#node, 'actor.resend', { id: this.id, letter: letterNumber, by: auditClientName });
  }

  async cancelJob(key: string): Promise<void> {
    await askVerb(this.#bus, this.#node, 'actor.send', {
      id: this.id,
      key,
      event: { type: 'cancel' },
      by: auditClientName,
    });
  }

  async discard(letterNumber: number): Promise<void> {
    await askVerb(this.#bus, this.#node, 'actor.discard', { id: this.id, letter: letterNumber, by: auditClientName });
  }
}
