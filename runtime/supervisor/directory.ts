/**
 * Resolves actor ids and routes events within one system. An id is `<node>/<name>` for a supervised child, and
 * `<node>/<name>/<key>` for a keyed (virtual) actor, whose "host" is the child that runs all actors of its definition.
 */
import type { AnyEventObject } from 'xstate';
import { errorText } from '../../protocol/errors.ts';
import { UnitNotFoundError } from '../core/errors.ts';
import { type Addressee, DeadLetters } from '../core/messaging/deadLetters.ts';
import { Scheduler, type SendResult } from '../core/messaging/mailbox.ts';
import { Notices } from '../core/messaging/notices.ts';
import {
  type ActorRouter,
  type DurableRouter,
  type PoolFinder,
  type StoredEvent,
  throwRequestUnavailable,
} from '../core/messaging/recipient.ts';
import { rejectSend } from '../core/messaging/sendResult.ts';
import type { RuntimeWorld } from '../core/runtimeWorld.ts';
import { type Destination, type DestinationChild, type DurableExtension, eventFor } from './destination.ts';
import { DetachedCrashes } from './detachedCrashes.ts';
import { type ChildDefinition, childNameOf, leafChildrenOf } from './tree.ts';
import { TreeDrain } from './treeDrain.ts';

/** What the directory needs from a child in order to route messages to it. */
export interface DirectoryEntry extends DestinationChild {
  readonly destination: Destination;
}

/** The registry that all supervisors of a system share. It finds children by id and routes messages to them. */
export class Directory<Entry extends DirectoryEntry = DirectoryEntry> implements ActorRouter {
  /** Returns the id of the child with this name. */
  readonly idOf: (name: string) => string;
  readonly children = new Map<string, Entry>();
  readonly scheduler: Scheduler;
  readonly deadLetters: DeadLetters;
  readonly notices: Notices;
  readonly drain: TreeDrain;
  readonly detachedCrashes = new DetachedCrashes();
  /** The restart counts of the children whose supervisor has exited, by id. Their successors continue from them. */
  readonly earlierRestarts = new Map<string, number>();
  /** Ids of inline actors that did not stop in time. */
  readonly unresponsive = new Set<string>();
  /** Whether dispatches and mailboxes are measured, which adds about 10 % to a small dispatch. */
  readonly metered: boolean;
  /** Adds keyed actors and singletons. Without it, the tree has only children with mailboxes. */
  readonly durable: DurableExtension | undefined;
  /**
   * The kind of each child that hosts keyed actors or a singleton, by id. Entries remain while its supervisor is down.
   */
  readonly #durableKinds = new Map<string, 'keyed' | 'singleton'>();
  /** The names of the definitions that this system's children run, or can run as dynamic children. */
  readonly #definitionNames = new Set<string>();
  /** The names of the definitions that also run under a custom name. Such a child may have been removed. */
  readonly #renamedDefinitions = new Set<string>();
  /** The ids of durable actors that were addressed without a key, although this system does not define them. */
  readonly #undefinedSingletons = new Set<string>();
  /** Returns the pool that runs a job. */
  pool: PoolFinder = () => {
    throw new TypeError('pools are only available in a running system');
  };
  /** Sends a request to a keyed actor. The running system provides it. */
  request: NonNullable<ActorRouter['request']> = throwRequestUnavailable;
  /** The running system provides it. */
  durableRouter: DurableRouter | undefined;
  /** The ids of the keyed children, singletons and pools that are in the tree, even if their supervisor is down. */
  readonly awaitableIds = new Set<string>();
  /** Called when a child has been removed. */
  onChildRemoved: (id: string) => void = () => {};
  /** Called when a supervisor has exited and will not be restarted. */
  onSubtreeExited: () => void = () => {};

  constructor(
    { clock, log, metrics }: RuntimeWorld,
    idOf: (name: string) => string,
    metered = true,
    durable?: DurableExtension,
  ) {
    this.durable = durable;
    this.idOf = idOf;
    this.metered = metered;
    this.scheduler = new Scheduler(clock);
    this.drain = new TreeDrain(clock);
    this.deadLetters = new DeadLetters(clock, metrics);
    this.notices = new Notices((unit, error) => log.warn('observer_failed', { unit, error: errorText(error) }));
  }

  /**
   * Records which children of a subtree are keyed or singletons, so that their addresses can be computed before they
   * start.
   */
  registerKinds(subtree: ChildDefinition): void {
    for (const child of leafChildrenOf(subtree)) {
      const id = this.idOf(childNameOf(child));
      this.#definitionNames.add(child.definition.name);
      if (childNameOf(child) !== child.definition.name) this.#renamedDefinitions.add(child.definition.name);
      if (child.kind === 'program' && child.definition.hasKeys) this.#durableKinds.set(id, 'keyed');
      else if (child.kind === 'program' && child.definition.isSingleton) this.#durableKinds.set(id, 'singleton');
      else this.#durableKinds.delete(id);
      if (this.#durableKinds.has(id) || (child.kind === 'program' && child.definition.isPool))
        this.awaitableIds.add(id);
      else this.awaitableIds.delete(id);
    }
  }

  /** Lists the keyed children, singletons and pools. */
  listAwaitable(): readonly Entry[] {
    return [...this.awaitableIds].flatMap((id) => this.children.get(id) ?? []);
  }

  /** Returns the id of a keyed actor if the definition is keyed, and otherwise of the child with this custom name. */
  idOfOwn(definition: string, nameOrKey: string): string {
    const id = this.idOf(definition);
    const keySegment =
      this.#durableKinds.get(id) === 'keyed' ? this.durable?.idPartOf(definition, nameOrKey) : undefined;
    return keySegment === undefined ? this.idOf(nameOrKey) : `${id}/${keySegment}`;
  }

  /** Like `idOfOwn`. A definition that this system lacks is taken for a keyed actor, or a singleton without a key. */
  idOfDurable(definition: string, nameOrKey?: string): string {
    const id = this.idOf(definition);
    if (this.durable === undefined || this.#defines(definition))
      return nameOrKey === undefined ? id : this.idOfOwn(definition, nameOrKey);
    if (nameOrKey !== undefined) return `${id}/${this.durable.idPartOf(definition, nameOrKey)}`;
    this.#undefinedSingletons.add(id);
    return id;
  }

  #defines(name: string): boolean {
    const id = this.idOf(name);
    return this.#definitionNames.has(name) || this.children.has(id) || this.#durableKinds.has(id);
  }

  /** Resolves `<node>/<name>` or `<node>/<name>/<key>`. Returns undefined if there is currently no such actor. */
  resolve(id: string): Destination | undefined {
    const child = this.children.get(id);
    if (child !== undefined) return child.destination;
    const host = this.#findKeyedHost(id);
    if (host === undefined) return this.#findNamedChild(id);
    return this.durable?.keyedDestination(host, id.slice(findKeyOffset(id)));
  }

  /** Finds a child whose name `idOfDurable` took for a key, because its definition was added to the tree later. */
  #findNamedChild(id: string): Destination | undefined {
    const { name, key } = parseActorId(id);
    if (key === undefined || this.#durableKinds.get(this.idOf(name)) === 'keyed') return undefined;
    const destination = this.children.get(this.idOf(key))?.destination;
    return destination?.definition?.name === name ? destination : undefined;
  }

  /**
   * Finds the local child that hosts a keyed actor. An id with another node's name also matches, because every process
   * can reach every keyed actor.
   */
  #findKeyedHost(id: string): Entry | undefined {
    const keyOffset = findKeyOffset(id);
    if (keyOffset === 0) return undefined;
    const child = this.children.get(id.slice(0, keyOffset - 1)) ?? this.children.get(this.idOf(parseActorId(id).name));
    return child?.hasKeys === true ? child : undefined;
  }

  /** Returns the id of the local child through which an actor is reached. */
  hostIdOf(id: string): string {
    return findKeyOffset(id) === 0 ? id : this.idOf(parseActorId(id).name);
  }

  /** Returns the address of a keyed actor or singleton that is valid in every process. Undefined for other actors. */
  lastingPlace(id: string): string | undefined {
    const { name, key } = parseActorId(id);
    if (key !== undefined)
      return this.#durableKinds.get(this.idOf(name)) === 'keyed' || !this.#defines(name) ? `${name}/${key}` : undefined;
    const isUndefined = this.#undefinedSingletons.has(id) && !this.#defines(name);
    return this.#durableKinds.get(id) === 'singleton' || isUndefined ? name : undefined;
  }

  /** Delivers outbox events to an address from `lastingPlace`. An event without a result must be retried. */
  async bring(address: string, events: readonly StoredEvent[]): Promise<readonly (boolean | undefined)[]> {
    const id = this.idOf(address);
    const destination = this.resolve(id) ?? this.#findKeyedHost(id)?.destination;
    if (destination === undefined) throw new UnitNotFoundError(id);
    return destination.sendFromOutbox(events);
  }

  /**
   * Sends an event to a child or keyed actor. If there is no such actor, the event becomes a dead letter.
   * @throws if the address is a mistake. A child that has merely stopped or been removed is not one.
   */
  send(id: string, event: AnyEventObject, definition?: string): SendResult {
    const destination = this.resolve(id);
    if (destination !== undefined) return destination.send(eventFor(destination, event));
    this.undelivered({ id, actor: 'none', incarnation: 0 }, event, 'stopped');
    if (this.#durableKinds.has(this.hostIdOf(id))) return rejectSend(id, 'stopped');
    if (this.lastingPlace(id) !== undefined) definition ??= parseActorId(id).name;
    if (definition === undefined) return false;
    if (!this.#defines(definition))
      throw new UnitNotFoundError(id, `add the definition '${definition}' to \`children\``);
    if (this.children.get(this.idOf(definition))?.hasKeys === false && !this.#renamedDefinitions.has(definition))
      throw new UnitNotFoundError(id, `'${definition}' has no keys, so omit the key or wrap it in keyed()`);
    return false;
  }

  /** Records a dead letter and notifies its listeners. */
  undelivered(addressee: Addressee, event: AnyEventObject, reason: string, stack?: string): void {
    const { id, incarnation } = addressee;
    this.deadLetters.add(addressee, event, reason, stack);
    this.notices.publish({ type: 'deadLetter', id, incarnation, event, reason });
  }
}

/** Returns where the key begins in `<node>/<name>/<key>`, or 0 if the id has no key. */
const findKeyOffset = (id: string): number => id.indexOf('/', id.indexOf('/') + 1) + 1;

/** Splits an id of the form `<node>/<name>` or `<node>/<name>/<key>`. */
const parseActorId = (id: string) => {
  const [node = '', name = '', ...key] = id.split('/');
  return { node, name, key: key.length === 0 ? undefined : key.join('/') };
};
