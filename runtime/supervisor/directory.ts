import type { AnyEventObject } from 'xstate';
import { errorText } from '../../protocol/errors.ts';
import { UnitNotFoundError } from '../core/errors.ts';
import { type Mailbox, Scheduler, type Sent } from '../core/mailbox.ts';
import { type ActorRouter, type PoolFinder, type StoredEvent, throwRequestUnavailable } from '../core/recipient.ts';
import { idPartOf, resolveIdPart } from '../durable/record.ts';
import { type Addressee, DeadLetters } from '../system/deadLetters.ts';
import { Notices } from '../system/notices.ts';
import type { RuntimeWorld } from '../world/runtimeWorld.ts';
import type { ExitReason } from './model.ts';
import type { ActorsByKey, ChildDefinition, Unit } from './tree.ts';

/** What the directory needs from a child in order to route messages to it. */
export interface DirectoryEntry {
  readonly definition: ChildDefinition;
  readonly hasKeys: boolean;
  readonly mailbox: Mailbox;
  readonly current: { readonly unit: Unit | undefined } | undefined;
  readonly lastExit: ExitReason | undefined;
}

/** The registry that all supervisors of a system share. It finds children by id and routes messages to them. */
export class Directory<Entry extends DirectoryEntry = DirectoryEntry> implements ActorRouter {
  /** Returns the id of the child with this name. */
  readonly idOf: (name: string) => string;
  readonly children = new Map<string, Entry>();
  readonly scheduler: Scheduler;
  readonly deadLetters: DeadLetters;
  readonly notices: Notices;
  /** Ids of inline actors that did not stop in time. */
  readonly unresponsive = new Set<string>();
  /** Whether dispatches and mailboxes are measured, which adds about 10 % to a small dispatch. */
  readonly metered: boolean;
  /** Returns the pool that runs a job. */
  pool: PoolFinder = () => {
    throw new TypeError('pools are only available in a running system');
  };
  /** Sends a request to a keyed actor. The running system provides it. */
  request: NonNullable<ActorRouter['request']> = throwRequestUnavailable;
  /** Called when a child has been removed. */
  forgotten: (id: string) => void = () => {};
  /** Called when a supervisor has exited and will not be restarted. */
  gone: () => void = () => {};

  constructor({ clock, log, metrics }: RuntimeWorld, idOf: (name: string) => string, metered = true) {
    this.idOf = idOf;
    this.metered = metered;
    this.scheduler = new Scheduler(clock);
    this.deadLetters = new DeadLetters(clock, metrics);
    this.notices = new Notices((unit, error) => log.warn('observer_failed', { unit, error: errorText(error) }));
  }

  idOfOwn(definition: string, own: string): string {
    const id = this.idOf(definition);
    return this.children.get(id)?.hasKeys ? `${id}/${idPartOf(definition, own)}` : this.idOf(own);
  }

  /** Resolves the id `<node>/<name>/<key>` to a keyed actor. */
  byKey(id: string): KeyedActorTarget | undefined {
    const keyAt = keyOffsetIn(id);
    const actors = keyAt === 0 ? undefined : this.#findKeyedHost(id)?.current?.unit?.byKey;
    if (actors === undefined) return undefined;
    const { token, key } = resolveIdPart(actors.definition.name, id.slice(keyAt));
    return { actors, token, key };
  }

  /** Keyed actors are shared by all processes, so the id may contain the name of another node. */
  #findKeyedHost(id: string): Entry | undefined {
    const keyAt = keyOffsetIn(id);
    const child =
      this.children.get(keyAt === 0 ? id : id.slice(0, keyAt - 1)) ??
      this.children.get(this.idOf(parseActorId(id).name));
    return child?.hasKeys === true ? child : undefined;
  }

  lastingPlace(id: string): string | undefined {
    const { name, key } = parseActorId(id);
    if (key !== undefined) return this.#findKeyedHost(id) && `${name}/${key}`;
    const child = this.children.get(id)?.definition;
    return child?.kind === 'program' && child.definition.isSingleton ? name : undefined;
  }

  async bring(place: string, events: readonly StoredEvent[]): Promise<readonly (boolean | undefined)[]> {
    const id = this.idOf(place);
    const keyed = this.byKey(id);
    if (keyed !== undefined) return Promise.all(events.map((one) => keyed.actors.bring(keyed.token, keyed.key, one)));
    const child = this.#findKeyedHost(id) ?? this.children.get(id);
    // An actor that failed or was stopped may start again, so its events must be retried. An actor that has reached its
    // final state does not start again.
    if (child !== undefined && child.current === undefined && child.lastExit?.type !== 'normal') return [];
    const unit = child?.current?.unit;
    if (unit?.receive === undefined) throw new UnitNotFoundError(id);
    const answers: (boolean | undefined)[] = [];
    for (const one of events) {
      const answer = one.mayLeave ? await unit.receive(one) : undefined;
      // This event must be retried, and later events must not overtake it.
      if (answer === undefined) break;
      answers.push(answer);
    }
    return answers;
  }

  /** Sends an event to a child or keyed actor. If there is no such actor, the event becomes a dead letter. */
  send(id: string, event: AnyEventObject): Sent {
    const child = this.children.get(id);
    const keyed = child === undefined ? this.byKey(id) : undefined;
    if (keyed !== undefined) return keyed.actors.send(keyed.token, keyed.key, event);
    const unit = child?.current?.unit;
    if (unit?.entrust !== undefined) return unit.entrust(event);
    if (child !== undefined) return child.mailbox.post(event);
    this.undelivered({ id, actor: 'none', incarnation: 0 }, event, 'stopped');
    return false;
  }

  /** Records a dead letter and notifies its listeners. */
  undelivered(to: Addressee, event: AnyEventObject, reason: string): void {
    const { id, incarnation } = to;
    this.deadLetters.add(to, event, reason);
    this.notices.publish({ type: 'deadLetter', id, incarnation, event, reason });
  }
}

/** Returns where the key begins in `<node>/<name>/<key>`, or 0 if the id has no key. */
const keyOffsetIn = (id: string): number => id.indexOf('/', id.indexOf('/') + 1) + 1;

/** Splits an id of the form `<node>/<name>` or `<node>/<name>/<key>`. */
const parseActorId = (id: string) => {
  const [node = '', name = '', ...key] = id.split('/');
  return { node, name, key: key.length === 0 ? undefined : key.join('/') };
};

/** A keyed actor and the collection that it belongs to. */
export interface KeyedActorTarget {
  readonly actors: ActorsByKey;
  readonly token: string;
  readonly key: string;
}
