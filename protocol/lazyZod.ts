/**
 * Zod's builders with lazy initialisation: each returns a placeholder that turns into its schema on first use. The RPC
 * tables declare thousands of schemas, of which a process uses a few, and building all would take a tenth of its start.
 *
 * Use it with `import * as z`. A lazy schema has the same type as an ordinary one, and the two can be mixed. Reading a
 * property such as `shape` builds that schema, but not the schemas inside it.
 */
import { z } from 'zod';

export type * from 'zod';

/** The methods that derive a schema from another one. Any other method works too, but builds the schema at once. */
const derivingMethods: ReadonlySet<PropertyKey> = new Set([
  ...['describe', 'optional', 'exactOptional', 'nullable', 'nullish', 'default'],
  ...['min', 'max', 'length', 'positive', 'nonnegative', 'regex', 'refine'],
  ...['extend', 'omit', 'pick', 'partial', 'required'],
]);

type Builder = (...args: never[]) => z.ZodType;

/**
 * Turns a placeholder into a copy of a schema, as `clone` makes one. Forwarding to the schema would not do, because zod
 * finds descriptions and recursion by a schema's identity.
 */
const become = (placeholder: z.ZodType, schema: z.ZodType): void => {
  const { constr, def, parent } = schema._zod;
  Object.setPrototypeOf(placeholder, Object.getPrototypeOf(schema));
  Reflect.apply(constr, placeholder, [def]);
  placeholder._zod.parent = parent;
  const metadata = schema.meta();
  if (metadata !== undefined) z.globalRegistry.add(placeholder, metadata);
};

/** Intercepts the first use of a placeholder, whose prototype is a proxy until then. */
class PendingSchema implements ProxyHandler<object> {
  readonly placeholder: z.ZodType = Object.create(new Proxy({}, this));
  #build: (() => z.ZodType) | undefined;

  constructor(build: () => z.ZodType) {
    this.#build = build;
  }

  get #schema(): z.ZodType {
    if (this.#build !== undefined) become(this.placeholder, this.#build());
    this.#build = undefined;
    return this.placeholder;
  }

  get(_target: object, name: PropertyKey): unknown {
    if (!derivingMethods.has(name)) return Reflect.get(this.#schema, name);
    return lazily((...args) => Reflect.apply(Reflect.get(this.#schema, name), this.#schema, args));
  }

  has(_target: object, name: PropertyKey): boolean {
    return name in this.#schema;
  }
}

const lazily = <Build extends Builder>(build: Build): Build =>
  ((...args) => new PendingSchema(() => build(...args)).placeholder) as Build;

export const array = lazily(z.array);
export const base64 = lazily(z.base64);
export const boolean = lazily(z.boolean);
export const discriminatedUnion = lazily(z.discriminatedUnion);
export const int = lazily(z.int);
export const lazy = lazily(z.lazy);
export const literal = lazily(z.literal);
export const looseObject = lazily(z.looseObject);
export const number = lazily(z.number);
export const object = lazily(z.object);
export const record = lazily(z.record);
export const strictObject = lazily(z.strictObject);
export const string = lazily(z.string);
export const union = lazily(z.union);
export const unknown = lazily(z.unknown);

const enumeration = lazily(z.enum);

export { enumeration as enum };
