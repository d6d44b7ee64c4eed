/** Checks before a deployment which stored keyed actors could not resume with the new definitions. */
import type { StoredItem } from '../../../storage/actorStorage.ts';
import { withoutNamespace } from '../../../storage/shared/layout.ts';
import type { AnyDefinition } from '../../core/define.ts';
import { findIncompatibility } from '../keyed/storedActor.ts';
import { keyOf } from '../record.ts';

export interface IncompatibleActors {
  readonly why: string;
  readonly count: number;
  /** A sample of the affected keys. */
  readonly keys: readonly string[];
}

export interface CheckResult {
  /** The name of the definition. */
  readonly actor: string;
  readonly total: number;
  readonly stuck: readonly IncompatibleActors[];
}

const keysMax = 10;

interface ServiceCheckResult {
  total: number;
  /** The affected keys, by reason. */
  readonly stuck: Map<string, string[]>;
}

/** Checks all stored records of these definitions. `unknown` lists the other definitions that have records. */
export const checkStoredActors = async (
  definitions: readonly AnyDefinition[],
  items: AsyncIterable<StoredItem>,
): Promise<{ readonly checked: readonly CheckResult[]; readonly unknown: readonly string[] }> => {
  /** The results by definition, and then by qualified name. */
  const found = new Map(definitions.map(({ name }) => [name, new Map<string, ServiceCheckResult>()]));
  const byName = new Map(definitions.map((definition) => [definition.name, definition]));
  const unknown = new Set<string>();
  for await (const { kind, actor, name, data } of items) {
    if (kind !== 'record') continue;
    const own = withoutNamespace(actor);
    const [definition, services] = [byName.get(own), found.get(own)];
    if (definition === undefined || services === undefined) {
      unknown.add(own);
      continue;
    }
    const one: ServiceCheckResult = services.get(actor) ?? { total: 0, stuck: new Map() };
    services.set(actor, one);
    one.total++;
    const why = findIncompatibility(definition, name, data);
    if (why === undefined) continue;
    const keys = one.stuck.get(why) ?? [];
    one.stuck.set(why, keys);
    keys.push(keyOf(name));
  }
  const checked = [...found].map(([actor, services]) => {
    const own = withoutUnrelatedServices([...services.values()]);
    return {
      actor,
      total: own.reduce((sum, { total }) => sum + total, 0),
      stuck: own.flatMap(({ stuck }) =>
        [...stuck].map(([why, keys]) => ({ why, count: keys.length, keys: keys.slice(0, keysMax) })),
      ),
    };
  });
  return { checked, unknown: [...unknown] };
};

/** Leaves out other services that use the same actor name. They are recognised by having no compatible state at all. */
const withoutUnrelatedServices = (services: readonly ServiceCheckResult[]): readonly ServiceCheckResult[] => {
  const compatible = services.filter(({ total, stuck }) => [...stuck.values()].flat().length < total);
  return compatible.length === 0 ? services : compatible;
};
