/**
 * Fans the states of keyed actors out to event streams. All subscribers of one actor share a feed, which observes the
 * actor once and coalesces their reads. Each state is encoded lazily, once per audience (the role that selects what a
 * subscriber may see).
 */

import { randomId, utf8 } from '../../protocol/bytes.ts';
import { coalesced } from '../../timing/promises.ts';
import { runInEmptyContext } from '../base/asyncContext.ts';
import type { MachineView } from '../core/machine/view.ts';
import type { KeyedActorTarget } from '../core/messaging/keyedActors.ts';
import { digestOf } from '../durable/external/json.ts';
import { type ProjectionSource, projectView } from '../durable/external/projection.ts';
import type { ActorSystem } from '../system/actorSystem.ts';

interface EncodedState {
  readonly id: string;
  /**
   * A salted form of `id` for clients that may not see the state, who could otherwise test guesses against the hash.
   * The salt differs between processes.
   */
  readonly opaqueId: string;
  /** The `id` and `data` fields of a server-sent event. */
  readonly message: Uint8Array;
}

/** Returns one state as an audience sees it. @throws if the projection fails */
export type StateEncoder = (audience: string | undefined) => EncodedState;

const createStateEncoder = (
  actors: ProjectionSource,
  salt: string,
  view: Omit<MachineView, 'error'> | undefined,
): StateEncoder => {
  const statesByAudience = new Map<string | undefined, EncodedState>();
  return (requestedAudience) => {
    const audience = actors.project === undefined ? undefined : requestedAudience;
    const cachedState = statesByAudience.get(audience);
    if (cachedState !== undefined) return cachedState;
    // JSON contains no raw line breaks, so the state cannot inject fields into the server-sent event.
    // All subscribers of an audience share this result, so it must not depend on the request of the first one.
    const json = JSON.stringify(
      view === undefined ? null : runInEmptyContext(() => projectView(actors, view, audience)),
    );
    const id = digestOf(json);
    const encodedState = { id, opaqueId: digestOf(`${salt} ${id}`), message: utf8(`id: ${id}\ndata: ${json}\n\n`) };
    statesByAudience.set(audience, encodedState);
    return encodedState;
  };
};

export interface FeedListener {
  onState(state: StateEncoder): void;
  /** Called when the child that hosts the actor has exited. No more states follow, so the listener must unsubscribe. */
  onInterrupted(): void;
}

interface Feed {
  readonly listeners: Set<FeedListener>;
  readonly read: () => Promise<StateEncoder>;
  readonly unsubscribers: readonly (() => void)[];
}

export class StateFeeds {
  readonly #system: ActorSystem;
  readonly #feeds = new Map<string, Feed>();
  readonly #secret: string;

  constructor(system: ActorSystem) {
    this.#system = system;
    this.#secret = randomId(system.internals.world.random);
  }

  /** Reports an actor's state changes until `unsubscribe` is called. The returned `read` fetches the current state. */
  subscribe(
    target: KeyedActorTarget,
    listener: FeedListener,
  ): Pick<Feed, 'read'> & { readonly unsubscribe: () => void } {
    const feedKey = `${target.actors.definition.name}/${target.token}`;
    const feed = this.#feeds.get(feedKey) ?? this.#open(target, `${this.#secret} ${feedKey}`);
    this.#feeds.set(feedKey, feed);
    feed.listeners.add(listener);
    const unsubscribe = (): void => {
      if (!feed.listeners.delete(listener) || feed.listeners.size > 0) return;
      this.#feeds.delete(feedKey);
      for (const release of feed.unsubscribers) release();
    };
    return { read: feed.read, unsubscribe };
  }

  #open({ actors, token, key }: KeyedActorTarget, salt: string): Feed {
    const listeners = new Set<FeedListener>();
    const publish = (view?: Omit<MachineView, 'error'>): void => {
      const state = createStateEncoder(actors, salt, view);
      for (const listener of listeners) listener.onState(state);
    };
    const unsubscribers = [
      this.#system.actor(actors.definition, key).subscribe(publish, publish),
      this.#system.actor(actors.definition.name).onNotice(({ type }) => {
        if (type === 'ended') for (const listener of listeners) listener.onInterrupted();
      }),
    ];
    const read = coalesced(async () => createStateEncoder(actors, salt, await actors.reading.peek(token)));
    return { listeners, read, unsubscribers };
  }
}
