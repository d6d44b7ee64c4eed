/**
 * Manages the observers of each supervised child, across restarts. An observer sees every *dispatch*: an event and the
 * resulting state. Local code subscribes with `watch`, and remote viewers hold a renewable lease (`live.watch`). An
 * observer's error is logged, and affects neither its subscription, nor the child, nor other observers.
 */

import { isDeepStrictEqual } from 'node:util';
import { errorText } from '../../protocol/errors.ts';
import { Timeout } from '../../timing/timeout.ts';
import { guardListener } from '../base/asyncContext.ts';
import type { ChildHandle } from '../core/child/child.ts';
import { deepCopy } from '../core/machine/deepCopy.ts';
import { lifeOf, withLife } from '../core/machine/life.ts';
import type { MachineView } from '../core/machine/view.ts';
import type { Observer, Viewer } from '../core/runtimeWorld.ts';
import { idPartOf } from '../durable/record.ts';
import { LivePublisher } from '../inspect/livePublisher.ts';
import type { Destination } from '../supervisor/destination.ts';
import type { Directory } from '../supervisor/directory.ts';
import type { World } from '../world/world.ts';

interface WatchLease {
  readonly publisher: LivePublisher;
  readonly release: () => void;
  readonly expiry: Timeout;
  readonly viewer: Viewer;
}

/** The payload of a `live.watch` request. */
interface WatchRequest {
  readonly actor: string;
  readonly key?: string | undefined;
  readonly ttlMs: number;
  /** Set for a new viewer, as opposed to the renewal of a lease. */
  readonly joins?: boolean | undefined;
}

export class Observers {
  readonly #world: World;
  readonly #directory: Directory;
  readonly #readView: (id: string) => ReturnType<Destination['peek']>;
  readonly #watchers = new Map<string, Set<Observer>>();
  /** The observers in `#watchers` that want emitted events. */
  readonly #emittedEventObservers = new WeakSet<Observer>();
  readonly #leases = new Map<string, WatchLease>();

  /** @param readView returns an actor's state without activating it */
  constructor(world: World, directory: Directory, readView: (id: string) => ReturnType<Destination['peek']>) {
    this.#world = world;
    this.#directory = directory;
    this.#readView = readView;
    directory.notices.hear(undefined, ({ type, id }) => type === 'started' && this.#restoreKeyedObservers(id));
  }

  /** A child asks for its own observers when it starts, but a keyed child cannot know which keys have some. */
  #restoreKeyedObservers(hostId: string): void {
    if (this.#directory.children.get(hostId)?.current?.unit?.byKey === undefined) return;
    for (const id of this.#watchers.keys())
      if (id !== hostId && this.#directory.hostIdOf(id) === hostId) void this.#resumeWatching(id);
  }

  /** Also reports the stored state, because the previous child may have committed it after it had stopped watching. */
  async #resumeWatching(id: string): Promise<void> {
    let isOvertaken = false;
    const unwatch = this.watch(id, () => {
      isOvertaken = true;
    });
    await this.#showCurrent(id, (view) => isOvertaken || this.observerOf(id)?.({ type: 'stored' }, view, []));
    unwatch();
    this.observerOf(id)?.onAbsent?.();
  }

  /** Returns a function that calls an application's listener, and logs its errors. */
  guard<Args extends unknown[]>(id: string, listener: (...args: Args) => unknown): (...args: Args) => void {
    return guardListener<Args>(listener, (error, ..._args) =>
      this.#world.log.warn('observer_failed', { unit: id, error: errorText(error) }),
    );
  }

  /**
   * Observes a child's dispatches or, with `wantsEmitted`, its emitted events. Returns a function that unsubscribes.
   */
  watch(id: string, observer: Observer, wantsEmitted = false): () => void {
    const watchers = this.#watchers.get(id) ?? new Set();
    const { acceptsLazyView = false, onAbsent } = observer;
    let isWatching = true;
    let lastState: readonly unknown[] | undefined;
    const notify = this.guard(id, observer);
    const guardedObserver: Observer = (event, snapshot, taken, isEmitted = false, sentEvent = undefined) => {
      // A singleton's observation may arrive after the listener has unsubscribed.
      if (isEmitted !== wantsEmitted || !isWatching) return;
      // A keyed actor's record is reported after every commit and restart, even if its state is the same. The version
      // alone does not identify a state, because it starts again when a key is reused.
      const mayRepeat = !isEmitted && !acceptsLazyView && snapshot.version;
      const state = mayRepeat ? [lifeOf(snapshot), snapshot.version, snapshot.value, snapshot.context] : undefined;
      if (state !== undefined && isDeepStrictEqual(state, lastState)) return;
      lastState = state;
      notify(event, snapshot, taken, isEmitted, sentEvent);
    };
    const unwatch = (): void => {
      isWatching = false;
      watchers.delete(guardedObserver);
      if (watchers.size === 0 && this.#watchers.get(id) === watchers) this.#watchers.delete(id);
      this.#updateObservers(id);
    };
    this.#watchers.set(id, watchers);
    watchers.add(Object.assign(guardedObserver, { acceptsLazyView, onAbsent }));
    if (wantsEmitted) this.#emittedEventObservers.add(guardedObserver);
    this.#updateObservers(id);
    return unwatch;
  }

  /** Drops the observers of a child that was removed. */
  forget(id: string): void {
    if (!this.#leases.has(id)) this.#watchers.delete(id);
  }

  /** Returns one observer that fans out to all observers of a child. */
  observerOf(id: string): Observer | undefined {
    const observers = [...(this.#watchers.get(id) ?? [])];
    if (observers.length <= 1) return observers[0];
    const notifyAll: Observer = (event, view, taken, isEmitted, sentEvent) => {
      // A keyed actor's view belongs to its caller, who may change it. All copies are made before any caller runs.
      const isCopied = view.version !== undefined && isEmitted !== true;
      const views = observers.map((_, index) =>
        isCopied && index > 0 ? withLife(deepCopy({ ...view }) as MachineView, lifeOf(view)) : view,
      );
      for (const [index, observe] of observers.entries())
        observe(event, views[index] ?? view, taken, isEmitted, sentEvent);
    };
    const onAbsent = (): void => {
      for (const observer of observers) observer.onAbsent?.();
    };
    return Object.assign(notifyAll, { onAbsent });
  }

  viewerOf(id: string): Viewer | undefined {
    return this.#leases.get(id)?.viewer;
  }

  /**
   * Publishes an actor's dispatches for `ttlMs`, or renews that lease. The current state is published first, and again
   * for each new viewer.
   * @throws any error from reading the actor's state
   */
  async lease({
    actor,
    key,
    ttlMs,
    joins: isNewViewer = false,
  }: WatchRequest): Promise<{ subject: string; ttlMs: number }> {
    const { bus } = this.#world;
    const childId = this.#directory.idOf(actor);
    const id = key === undefined ? childId : `${childId}/${idPartOf(actor, key)}`;
    const isNew = !this.#leases.has(id) || this.#findRunningChild(id) === undefined;
    const currentView = isNew || isNewViewer ? await this.#readView(id) : undefined;
    const lease = this.#leases.get(id) ?? this.#createLease(id, actor, key);
    if (currentView !== undefined) lease.publisher.publishState(currentView);
    lease.expiry.start(ttlMs, () => this.#endLease(id));
    return { subject: `live.${bus.node}.${actor}`, ttlMs };
  }

  /** Ends all leases. */
  close(): void {
    for (const id of this.#leases.keys()) this.#endLease(id);
  }

  #createLease(id: string, actor: string, key: string | undefined): WatchLease {
    const publisher = new LivePublisher(this.#world, actor, { actor: id, ...(key !== undefined && { key }) });
    // A keyed actor's record does not hold its events. It is published only if the steps that led to it are not.
    let publishedVersion = -1;
    let pendingCommits = 0;
    const publish: Observer = (event, snapshot, taken) => publisher.publishStep(event, snapshot, taken);
    let queue = Promise.resolve();
    const viewer: Viewer = {
      onSteps: (committed) => {
        pendingCommits++;
        // The steps of a failed commit never took effect.
        queue = Promise.all([committed.catch(() => ({ steps: [], version: -1 })), queue]).then(([commit]) => {
          for (const step of commit.steps) publish(...step);
          publishedVersion = commit.version;
          pendingCommits--;
        });
      },
      onFailure: (event, error) => {
        queue = queue.then(() => publisher.publishFailure(event, { error }));
      },
    };
    const unsubscribe = this.#directory.notices.hear(id, (notice) => {
      if (notice.type === 'started') void this.#showCurrent(id, (view) => publisher.publishState(view));
      if (notice.type === 'ended') publisher.publishExit(notice.reason);
    });
    const release = (): void => {
      unwatch();
      unsubscribe();
      publisher.close();
    };
    const lease: WatchLease = { publisher, release, viewer, expiry: new Timeout(this.#world.clock) };
    this.#leases.set(id, lease);
    const unwatch = this.watch(id, (event, view, taken) => {
      if (pendingCommits === 0 && (view.version ?? 0) > publishedVersion) publish(event, view, taken);
    });
    return lease;
  }

  /** Passes on the state of a restarted actor, which may differ from the last one that its observers saw. */
  async #showCurrent(id: string, show: (view: MachineView) => unknown): Promise<void> {
    try {
      const view = await this.#readView(id);
      if (view !== undefined) show(view);
    } catch (error) {
      // The actor has already exited again. Its state is published after its next start instead.
      this.#world.log.debug('actor_not_shown', { unit: id, error: errorText(error) });
    }
  }

  #endLease(id: string): void {
    const lease = this.#leases.get(id);
    if (lease === undefined) return;
    this.#leases.delete(id);
    lease.expiry.cancel();
    lease.release();
  }

  /** Tells a child about its current observers, after one was added or removed. */
  #updateObservers(id: string): void {
    const wantsEmitted = [...(this.#watchers.get(id) ?? [])].some((observer) =>
      this.#emittedEventObservers.has(observer),
    );
    this.#directory.resolve(id)?.watch(this.observerOf(id), wantsEmitted);
  }

  #findRunningChild(id: string): ChildHandle | undefined {
    return this.#directory.children.get(id)?.current?.unit;
  }
}
