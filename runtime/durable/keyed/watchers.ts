/** Passes the committed states and the emitted events of keyed actors to their observers, whichever process runs them. */
import type { RecordSource } from '../../../storage/actorStorage.ts';
import type { FailureReporter } from '../../../storage/retry.ts';
import type { StoreValue } from '../../../storage/store.ts';
import type { AnyDefinition } from '../../core/definition/define.ts';
import { deepCopy } from '../../core/machine/deepCopy.ts';
import { lazyView } from '../../core/machine/lazyView.ts';
import { unnumberedLife, withLife } from '../../core/machine/life.ts';
import type { MachineView } from '../../core/machine/view.ts';
import type { Observer } from '../../core/runtimeWorld.ts';
import { EmittedEventCursor, emittedEventsKeySuffix } from '../activation/emittedEvents.ts';
import { decodeRecord, type KeyedRecord, type RecordSnapshot } from '../record.ts';
import { readRecordEntry, storedView } from './queries/storedActor.ts';

interface WatchersOptions {
  readonly definition: AnyDefinition;
  readonly reporter: FailureReporter;
  /** Called when a listener has fallen so far behind that some emitted events were no longer stored. */
  readonly onMissed: (token: string, count: number) => void;
}

interface Watcher {
  observer: Observer;
  unsubscribe?: () => void;
  /** The position in the actor's log of emitted events. Undefined if the observer does not want emitted events. */
  cursor?: EmittedEventCursor | undefined;
  /** Resolves once the cursor has skipped the events that were emitted before the listener subscribed. */
  cursorReady?: Promise<void> | undefined;
  /** The record that this process is writing. Its view is shown only once the store reports these very bytes. */
  ownWrite?: { readonly data: Uint8Array; readonly view: MachineView } | undefined;
}

export class Watchers {
  readonly #options: WatchersOptions;
  readonly #watchers = new Map<string, Watcher>();
  #records: RecordSource | undefined;

  constructor(options: WatchersOptions) {
    this.#options = options;
  }

  /** Starts watching, including for observers that were set before the storage was open. */
  attach(records: RecordSource): void {
    this.#records = records;
    for (const [token, { observer, cursor }] of this.#watchers) this.set(token, observer, cursor !== undefined);
  }

  /** Sets the observer of the actor with this escaped key (token). An undefined observer stops the watch. */
  set(token: string, observer: Observer | undefined, wantsEmitted: boolean): void {
    if (observer === undefined) {
      this.#watchers.get(token)?.unsubscribe?.();
      this.#watchers.delete(token);
      return;
    }
    const watcher = this.#watchers.get(token) ?? { observer };
    const isListening = watcher.cursor !== undefined && watcher.unsubscribe !== undefined;
    this.#watchers.set(token, watcher);
    watcher.observer = observer;
    watcher.cursor = wantsEmitted ? (watcher.cursor ?? new EmittedEventCursor()) : undefined;
    if (this.#records === undefined) return;
    watcher.unsubscribe ??= this.#records.watch(token, (data) => this.#onRecordChanged(token, watcher, data));
    if (wantsEmitted && !isListening) this.#initCursor(token, watcher, this.#records);
  }

  /**
   * Returns a promise while a new listener's cursor is being initialised. Senders must wait for it, or the cursor could
   * skip what their events emit.
   */
  cursorReady(token: string): Promise<void> | undefined {
    return this.#watchers.get(token)?.cursorReady;
  }

  /**
   * Moves the cursor past the events emitted so far. If the read fails, the listener may also receive a few recent
   * events.
   */
  #initCursor(token: string, watcher: Watcher, records: RecordSource): void {
    const { cursor } = watcher;
    const cursorReady = records
      .get(token)
      .then((data) => void cursor?.advance(data && this.#emittedLogOf(token, decodeRecord(data))))
      .catch((error: unknown) => this.#options.reporter.failed('watch', error))
      .then(() => {
        if (watcher.cursorReady === cursorReady) watcher.cursorReady = undefined;
      });
    watcher.cursorReady = cursorReady;
  }

  /**
   * Prepares the view of a record that this process is writing, so that a wait need not decode and match it.
   * @param value the state value of the running machine whose state the record holds
   */
  noteWrite(
    token: string,
    data: Uint8Array,
    { key, version, life = unnumberedLife, done }: RecordSnapshot,
    value: unknown,
  ): void {
    const watcher = this.#watchers.get(token);
    if (watcher?.observer.acceptsLazyView !== true) return;
    const viewOf = (record: KeyedRecord) => storedView(this.#options.definition, token, record) as MachineView;
    if (done !== undefined)
      watcher.ownWrite = {
        data,
        view: viewOf({ key, version, life, done: deepCopy(done) as typeof done, entries: {}, senders: {} }),
      };
    else if (value !== undefined) {
      // A wait may keep the view for days, and the original bytes would retain their whole slab.
      const copy = Buffer.from(data);
      watcher.ownWrite = {
        data,
        view: withLife(
          lazyView(value, () => viewOf(decodeRecord(copy))),
          life,
        ),
      };
    }
  }

  #onRecordChanged(token: string, watcher: Watcher, data: Uint8Array): void {
    const { definition, reporter, onMissed } = this.#options;
    if (watcher.cursorReady !== undefined) {
      watcher.cursorReady
        .then(() => this.#watchers.get(token) === watcher && this.#onRecordChanged(token, watcher, data))
        .catch((error: unknown) => reporter.failed('watch', error));
      return;
    }
    const ownView = watcher.ownWrite?.data === data ? watcher.ownWrite.view : undefined;
    watcher.ownWrite = undefined;
    if (ownView !== undefined && watcher.observer.acceptsLazyView) {
      watcher.observer({ type: 'stored' }, ownView, []);
      return;
    }
    const record = data.length === 0 ? undefined : decodeRecord(data);
    const view = record && storedView(definition, token, record);
    if (record === undefined || view === undefined) {
      watcher.observer.onAbsent?.();
      return;
    }
    watcher.observer({ type: 'stored' }, view, []);
    const { events = [], missed = 0 } = watcher.cursor?.advance(this.#emittedLogOf(token, record)) ?? {};
    if (missed > 0) onMissed(token, missed);
    for (const event of events) if (this.#watchers.get(token) === watcher) watcher.observer(event, view, [], true);
  }

  #emittedLogOf(token: string, record: KeyedRecord): StoreValue | undefined {
    return readRecordEntry(this.#options.definition, token, record, emittedEventsKeySuffix);
  }

  close(): void {
    for (const { unsubscribe } of this.#watchers.values()) unsubscribe?.();
    this.#records = undefined;
  }
}
