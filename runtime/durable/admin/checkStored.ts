/**
 * Checks before a deployment which stored actors could not resume with the new definitions.
 *
 * Several services may store actors under the same definition name, each in its own namespace, so results are collected
 * per service. An actor that could not resume is called *stuck*.
 */
import { decodeCborKeepingBigints } from '../../../bus/codec.ts';
import { errorText } from '../../../protocol/errors.ts';
import type { SingletonItem, StoredItem } from '../../../storage/actorStorage.ts';
import { withoutNamespace } from '../../../storage/distributed/layout.ts';
import { createMemoryStore } from '../../../storage/memory/store.ts';
import { type Finding, findBlockingFinding } from '../evolution/findings.ts';
import { matchFinalState, matchStoredState, type StateEntry, type StoredFinalState } from '../evolution/matchStored.ts';
import { matchRecord, type NamedDefinition } from '../keyed/queries/storedActor.ts';
import { decodeRecord, keyOf } from '../record.ts';
import { finishedKey } from '../state/finished.ts';
import { decodeState } from '../state/values.ts';
import { isActorState } from './backup.ts';

export interface IncompatibleActors {
  /** The reason why these actors do not match the definition. */
  readonly why: string;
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

export interface StoreCheck {
  readonly checked: readonly CheckResult[];
  /** The names of stored actors for which no definition was given. */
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

/** Checks the stored state of a singleton or a plain durable actor, which have the same format. */
const checkSingleton = (definition: NamedDefinition, data: Uint8Array): readonly Finding[] => {
  const { name, durable } = definition;
  const { entries } = decodeCborKeepingBigints(data) as SingletonItem;
  const store = createMemoryStore({ image: new Map(Object.entries(entries)) });
  const finalState = store.get(finishedKey(name));
  if (finalState !== undefined)
    return matchFinalState(definition, decodeState(finalState) as unknown as StoredFinalState).findings;
  const entry = store.get(`actor.${name}.v${durable?.version}`) ?? store.get(`actor.${name}`);
  return entry === undefined ? [] : matchStoredState(definition, entry as Partial<StateEntry>).findings;
};

const checkItem = (definition: NamedDefinition, { kind, name, data, damage }: StoredItem): readonly Finding[] => {
  if (damage !== undefined) return [{ severity: 'unreadable', why: damage }];
  try {
    return kind === 'record'
      ? matchRecord(definition, name, decodeRecord(data)).findings
      : checkSingleton(definition, data);
  } catch (error) {
    return [{ severity: 'unreadable', why: errorText(error) }];
  }
};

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
    const definitionName = withoutNamespace(actor);
    const definition = definitionsByName.get(definitionName);
    const services = resultsByName.get(definitionName);
    if (definition === undefined || services === undefined) {
      unknownNames.add(definitionName);
      continue;
    }
    const service = services.get(actor) ?? { total: 0, unreadable: 0, stuck: new Map(), warnings: new Map() };
    services.set(actor, service);
    addActor(service, kind === 'record' ? keyOf(name) : definitionName, checkItem(definition, item));
  }
  const results = [...resultsByName].map(([actor, services]) => {
    const matchingServices = withoutUnrelatedServices([...services.values()]);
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
