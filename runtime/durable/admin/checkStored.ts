/**
 * Checks before a deployment which stored actors could not resume with the new definitions.
 *
 * Several services may store actors under the same definition name, each in its own namespace, so results are collected
 * per service. An actor that could not resume is called *stuck*.
 *
 * In a `StoredItem`, `actor` is the definition's name with its namespace. An item of the kind `record` is one keyed
 * actor, and its `name` is the escaped key.
 */
import { decodeCborKeepingBigints } from '../../../bus/codec.ts';
import { errorText } from '../../../protocol/errors.ts';
import type { SingletonItem, StoredItem } from '../../../storage/actorStorage.ts';
import { withoutNamespace } from '../../../storage/distributed/layout.ts';
import { createMemoryStore } from '../../../storage/memory/store.ts';
import type { Store } from '../../../storage/store.ts';
import { type Finding, findBlockingFinding } from '../../core/evolution/findings.ts';
import {
  matchFinalState,
  matchStoredState,
  type StateEntry,
  type StoredFinalState,
} from '../../core/evolution/matchStored.ts';
import { now } from '../../core/instance/attribution.ts';
import { checkStoredSchedules } from '../../core/schedules/preview.ts';
import { finishedKey } from '../../core/state/finished.ts';
import { decodeState } from '../../core/state/values.ts';
import { entriesOf, matchRecord, type NamedDefinition, readRecordEntry } from '../keyed/queries/storedActor.ts';
import { attemptingProcessesKey, decodeRecord, keyOf, tryDecodeRecord } from '../record.ts';
import { isActorState } from './backup.ts';

/** The stored actors that share one finding. */
export interface IncompatibleActors {
  /** The reason why these actors do not match the definition. */
  readonly why: string;
  /** The number of affected actors. */
  readonly count: number;
  /** A sample of the affected keys. */
  readonly keys: readonly string[];
}

/** What `checkStore` has found for one definition. */
export interface CheckResult {
  /** The name of the definition. */
  readonly actor: string;
  /** The number of stored actors. */
  readonly total: number;
  /** The actors that would not continue, by reason. */
  readonly stuck: readonly IncompatibleActors[];
  /** The actors that would continue, although part of their state could not be verified. */
  readonly warnings?: readonly IncompatibleActors[];
}

/** The result of `checkStore`. */
export interface StoreCheck {
  /** The result for each definition that was checked. */
  readonly checked: readonly CheckResult[];
  /**
   * The names of the stored actors that were not checked: no definition was given for them, or they seem to belong to
   * another service, in which case the name is `<namespace>=<name>`. Durable jobs need no check, and are not listed.
   */
  readonly unknown: readonly string[];
}

const sampleKeysMax = 10;

type KeysByReason = Map<string, string[]>;

interface ServiceCheckResult {
  total: number;
  /** The number of actors whose stored state this machine cannot read at all. */
  unreadable: number;
  readonly stuck: KeysByReason;
  readonly warnings: KeysByReason;
}

/** The entries of a singleton or a plain durable actor, which have the same format. */
const openSingleton = (data: Uint8Array): Pick<Store, 'get'> => {
  const { entries } = decodeCborKeepingBigints(data) as SingletonItem;
  return createMemoryStore({ image: new Map(Object.entries(entries)) });
};

const checkSingleton = (definition: NamedDefinition, id: string, data: Uint8Array): readonly Finding[] => {
  const store = openSingleton(data);
  const finalState = store.get(finishedKey(id));
  if (finalState !== undefined)
    return matchFinalState(definition, decodeState(finalState) as unknown as StoredFinalState).findings;
  const entry = store.get(`actor.${id}.v${definition.durable?.version}`) ?? store.get(`actor.${id}`);
  if (entry === undefined) return [];
  const { state, findings } = matchStoredState(definition, entry as Partial<StateEntry>);
  if (state === undefined) return findings;
  const site = { store, id, nowMs: now() };
  return [...findings, ...checkStoredSchedules(definition, state, site, /* mayStayIdle */ false)];
};

/** Checks one keyed actor. `token` is its escaped key. */
const checkRecord = (definition: NamedDefinition, token: string, data: Uint8Array): readonly Finding[] => {
  const record = decodeRecord(data);
  const { running, findings } = matchRecord(definition, token, record, matchStoredState);
  if (running === undefined || findBlockingFinding(findings) !== undefined) return findings;
  const { version } = readRecordEntry(definition, token, record) as Partial<StateEntry>;
  const site = { store: entriesOf(record), id: `${definition.name}/${token}`, nowMs: now() };
  return [...findings, ...checkStoredSchedules(definition, running, site, version === definition.durable?.version)];
};

const checkItem = (
  definition: NamedDefinition,
  { kind, actor, name, data, damage }: StoredItem,
): readonly Finding[] => {
  if (damage !== undefined) return [{ severity: 'unreadable', why: damage }];
  try {
    return kind === 'record'
      ? checkRecord(definition, name, data)
      : checkSingleton(definition, withoutNamespace(actor), data);
  } catch (error) {
    return [{ severity: 'unreadable', why: errorText(error) }];
  }
};

/** Returns the definition name that an actor has stored because it runs under another child name. */
const readDefinitionName = ({ kind, actor, data }: StoredItem): string | undefined => {
  if (kind !== 'singleton') return undefined;
  const id = withoutNamespace(actor);
  try {
    const store = openSingleton(data);
    return ((store.get(finishedKey(id)) ?? store.get(`actor.${id}`)) as Partial<StateEntry> | undefined)?.definition;
  } catch {
    // The actor is then looked up by its child name, and is reported as unreadable or as not checked.
    return undefined;
  }
};

/** The runtime owns the machine of a durable job, so no deployment can make its state incompatible. */
const isDurableJob = ({ kind, data }: StoredItem): boolean =>
  kind === 'record' && tryDecodeRecord(data)?.entries[attemptingProcessesKey] !== undefined;

/** Counts an actor, and files its key as stuck or, if all its findings are warnings, under each warning. */
const addActor = (service: ServiceCheckResult, key: string, findings: readonly Finding[]): void => {
  const addKey = (byReason: KeysByReason, why: string): void => {
    const keys = byReason.get(why) ?? [];
    byReason.set(why, keys);
    keys.push(key);
  };
  const reasons = new Set(findings.flatMap(({ severity, why }) => (severity === 'warning' ? [] : why)));
  service.total++;
  if (findBlockingFinding(findings)?.severity === 'unreadable') service.unreadable++;
  if (reasons.size > 0) addKey(service.stuck, [...reasons].join('; '));
  else for (const why of new Set(findings.map((finding) => finding.why))) addKey(service.warnings, why);
};

const summarize = (byReason: KeysByReason): readonly IncompatibleActors[] =>
  [...byReason].map(([why, keys]) => ({ why, count: keys.length, keys: keys.slice(0, sampleKeysMax) }));

/** Checks all stored actors of these definitions. */
export const checkStoredActors = async (
  definitions: readonly NamedDefinition[],
  items: AsyncIterable<StoredItem>,
): Promise<StoreCheck> => {
  /** The results by definition, and then by qualified name. */
  const resultsByName = new Map(definitions.map(({ name }) => [name, new Map<string, ServiceCheckResult>()]));
  const definitionsByName = new Map(definitions.map((definition) => [definition.name, definition]));
  const unknownNames = new Set<string>();
  for await (const item of items) {
    const { kind, actor, name } = item;
    if (!isActorState(item)) continue;
    const childName = withoutNamespace(actor);
    const definition = definitionsByName.get(readDefinitionName(item) ?? childName) ?? definitionsByName.get(childName);
    const services = definition && resultsByName.get(definition.name);
    if (definition === undefined || services === undefined) {
      if (!unknownNames.has(childName) && !isDurableJob(item)) unknownNames.add(childName);
      continue;
    }
    const qualifiedName = actor.slice(0, -childName.length) + definition.name;
    const service = services.get(qualifiedName) ?? { total: 0, unreadable: 0, stuck: new Map(), warnings: new Map() };
    services.set(qualifiedName, service);
    addActor(service, kind === 'record' ? keyOf(name) : childName, checkItem(definition, item));
  }
  const results = [...resultsByName].map(([actor, services]) => {
    const matchingServices = withoutUnrelatedServices([...services.values()]);
    for (const [qualifiedName, service] of services)
      if (!matchingServices.includes(service)) unknownNames.add(qualifiedName);
    const warnings = matchingServices.flatMap((service) => summarize(service.warnings));
    return {
      actor,
      total: matchingServices.reduce((sum, { total }) => sum + total, 0),
      stuck: matchingServices.flatMap(({ stuck }) => summarize(stuck)),
      ...(warnings.length > 0 && { warnings }),
    };
  });
  return { checked: results, unknown: [...unknownNames] };
};

/** Leaves out other services that use the same actor name. They are recognised by having no readable state at all. */
const withoutUnrelatedServices = (services: readonly ServiceCheckResult[]): readonly ServiceCheckResult[] => {
  const relatedServices = services.filter(({ total, unreadable }) => unreadable < total);
  return relatedServices.length === 0 ? services : relatedServices;
};
