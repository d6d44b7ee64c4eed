/**
 * Fans the states of keyed actors out to event streams. All subscribers of an actor share one watch and their reads, and a
 * state is encoded once for each audience, when the first connection is ready for it.
 */

import { randomId, utf8 } from '../../protocol/bytes.ts';
import { coalesced } from '../../timing/promises.ts';
import type { MachineView } from '../core/machine/view.ts';
import type { KeyedActorTarget } from '../core/messaging/keyedActors.ts';
import type { ActorSystem } from '../system/createSystem.ts';
import { digestOf } from './json.ts';
import { type Projecting, projectView } from './projection.ts';

interface EncodedState {
  readonly id: string;
  /** Like `id`, but salted, so that it cannot confirm a guess of the state. Only this process computes the same one. */
  readonly opaqueId: string;
  /** The `id` and `data` fields of a server-sent event. */
  readonly message: Uint8Array;
}

/** Returns one state as an audience sees it. @throws if the projection fails */
export type SharedState = (audience: string | undefined) => EncodedState;

const shareState = (actors: Projecting, salt: string, view: Omit<MachineView, 'error'> | undefined): SharedState => {
  const byAudience = new Map<string | undefined, EncodedState>();
  return (requestedAudience) => {
    const audience = actors.project === undefined ? undefined : requestedAudience;
    const cachedState = byAudience.get(audience);
    if (cachedState !== undefined) return cachedState;
    // JSON has no raw line breaks, so the state's text cannot start a field of its own.
    const json = JSON.stringify(view === undefined ? null : projectView(actors, view, audience));
    const id = digestOf(json);
    const encoded = { id, opaqueId: digestOf(`${salt} ${id}`), message: utf8(`id: ${id}\ndata: ${json}\n\n`) };
    byAudience.set(audience, encoded);
    return encoded;
  };
};

export interface FeedListener {
  onState(state: SharedState): void;
  /** The supervised child of the actors has exited, and its watch with it. The listener must leave. */
  onInterrupted(): void;
}

interface Feed {
  readonly listeners: Set<FeedListener>;
  readonly read: () => Promise<SharedState>;
  readonly releases: readonly (() => void)[];
}

export class StateFeeds {
  readonly #system: ActorSystem;
  readonly #feeds = new Map<string, Feed>();
  readonly #secret: string;

  constructor(system: ActorSystem) {
    this.#system = system;
    this.#secret = randomId(system.internals.world.random);
  }

  /** Reports the changes of an actor until `leave` is called. `read` returns a state that is current at its call. */
  join(target: KeyedActorTarget, listener: FeedListener): Pick<Feed, 'read'> & { readonly leave: () => void } {
    const name = `${target.actors.definition.name}/${target.token}`;
    const feed = this.#feeds.get(name) ?? this.#open(target, `${this.#secret} ${name}`);
    this.#feeds.set(name, feed);
    feed.listeners.add(listener);
    const leave = (): void => {
      if (!feed.listeners.delete(listener) || feed.listeners.size > 0) return;
      this.#feeds.delete(name);
      for (const release of feed.releases) release();
    };
    return { read: feed.read, leave };
  }

  #open({ actors, token, key }: KeyedActorTarget, salt: string): Feed {
    const listeners = new Set<FeedListener>();
    const unsubscribers = [
      this.#system.actor(actors.definition, key).subscribe((view) => {
        const state = shareState(actors, salt, view);
        for (const listener of listeners) listener.onState(state);
      }),
      this.#system.actor(actors.definition.name).onNotice(({ type }) => {
        if (type === 'ended') for (const listener of listeners) listener.onInterrupted();
      }),
    ];
    const read = coalesced(async () => shareState(actors, salt, await actors.reading.peek(token)));
    return { listeners, read, releases: unsubscribers };
  }
}
