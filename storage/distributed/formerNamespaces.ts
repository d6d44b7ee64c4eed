/**
 * Finds the data that an application stored while it had no `namespace`, which releases up to 0.10 allowed. They kept
 * singletons in the empty namespace. For each keyed definition and job pool, they gave the empty namespace to the first
 * supervision tree that used its name, *assigned* a namespace to each further tree, and listed both in a registry. One
 * application can therefore have data in several namespaces. This module only reads the registry.
 */
import { z } from 'zod';
import { fromUtf8 } from '../../protocol/bytes.ts';
import { undefinedIfMissing } from '../broker.ts';
import { type Bucket, escapeKeyPart } from './bucket.ts';

/** A definition whose data is on the broker. Durable jobs are stored as keyed actors. */
export interface SharedDefinition {
  readonly kind: 'keyed' | 'singleton';
  readonly name: string;
  /** The machine's state and event names, by which version 0.4 told trees with the same name apart. */
  readonly words?: readonly string[] | undefined;
}

const registrationsSchema = z.array(
  z.object({
    namespace: z.string(),
    /** The names of the supervision trees that ran the actors or sent to them. */
    trees: z.array(z.string()),
    words: z.array(z.string()),
    /** The name of the supervision tree that ran the actors. Release 0.4 omits it. */
    owner: z.string().optional(),
  }),
);
type Registrations = z.infer<typeof registrationsSchema>;

const registryPrefix = 'services.keyed.';

const readText = async (bucket: Bucket, key: string): Promise<string | undefined> => {
  const value = (await bucket.get(key).catch(undefinedIfMissing))?.value;
  return value && fromUtf8(value);
};

const readRegistrations = async (bucket: Bucket, key: string): Promise<Registrations> =>
  registrationsSchema.parse(JSON.parse((await readText(bucket, key)) ?? '[]'));

/** The value of this key is an equals sign, followed by the namespace that owns a singleton's unqualified name. */
export const singletonOwnerKey = (name: string): string => `${escapeKeyPart(name)}.namespace`;

export interface FormerUse {
  /** The namespace in which this tree stored the definition, if it did. A singleton's tree was never recorded. */
  readonly namespace: string | undefined;
  /** The namespaces in which other trees stored a keyed definition with this name. */
  readonly others: readonly string[];
}

export const findFormerUse = async (bucket: Bucket, tree: string, definition: SharedDefinition): Promise<FormerUse> => {
  const { kind, name, words = [] } = definition;
  if (kind === 'singleton') {
    const owner = (await readText(bucket, singletonOwnerKey(name)))?.slice(1);
    const wasShared = owner === '' || (owner !== undefined && (await findAssignedTrees(bucket, owner)).length > 0);
    return { namespace: wasShared ? '' : undefined, others: [] };
  }
  const registrations = await readRegistrations(bucket, registryPrefix + escapeKeyPart(name));
  const listed = registrations.filter(({ trees }) => trees.includes(tree));
  const owned = listed.filter(({ owner }) => !owner || owner === tree);
  const own =
    owned.find((entry) => 2 * words.filter((word) => entry.words.includes(word)).length > words.length) ??
    owned.find(({ owner }) => owner) ??
    listed[0];
  return {
    namespace: own?.namespace,
    others: registrations.flatMap((entry) => (entry === own ? [] : entry.namespace)),
  };
};

/** Returns the trees to which this namespace was assigned, for any definition. */
export const findAssignedTrees = async (bucket: Bucket, namespace: string): Promise<readonly string[]> => {
  if (namespace === '') return [];
  const { subjects } = await bucket.stream.state(bucket.subjectOf(`${registryPrefix}*`));
  const keys = Object.keys(subjects).map((subject) => subject.slice(bucket.subjectOf('').length));
  const registrations = await Promise.all(keys.map((key) => readRegistrations(bucket, key)));
  return registrations.flat().flatMap((entry) => (entry.namespace === namespace ? entry.trees : []));
};
