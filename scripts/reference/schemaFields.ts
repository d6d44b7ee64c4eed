/** Flattens a message's schema into one table row for each field. */
import { z } from 'zod';

type Schema = z.core.JSONSchema.JSONSchema;

const isSchema = (value: unknown): value is Schema =>
  typeof value === 'object' && value !== null && !Array.isArray(value);

const alternativesOf = (schema: Schema): readonly Schema[] =>
  (schema.anyOf ?? schema.oneOf)?.flatMap(alternativesOf) ?? [schema];

const typeText = (schema: Schema): string => {
  const texts = alternativesOf(schema).flatMap((alternative) => {
    const { type = 'any', items, $ref } = alternative;
    const values = alternative.const === undefined ? alternative.enum : [alternative.const];
    if (values !== undefined) return values.map((value) => `\`${JSON.stringify(value)}\``);
    if ($ref !== undefined) return 'the same object';
    return isSchema(items) ? `list of ${typeText(items)}` : type;
  });
  return [...new Set(texts)].join(' or ');
};

const rowsOf = (schema: Schema, path: string): readonly (readonly string[])[] => {
  const alternatives = alternativesOf(schema);
  const objects = alternatives.filter(({ properties }) => properties !== undefined);
  const names = new Set(objects.flatMap(({ properties = {} }) => Object.keys(properties)));
  const ownRows = [...names].flatMap((name) => {
    const variants = objects.map(({ properties }) => properties?.[name]).filter(isSchema);
    const field = { anyOf: variants };
    const fieldPath = path === '' ? name : `${path}.${name}`;
    const optionalMark = objects.every(({ required }) => required?.includes(name)) ? '' : '?';
    const description =
      [...variants, ...alternativesOf(field)].find((variant) => variant.description)?.description ?? '';
    return [[`\`${fieldPath}${optionalMark}\``, typeText(field), description], ...rowsOf(field, fieldPath)];
  });
  const nestedRows = alternatives.flatMap(({ items, additionalProperties }) => [
    ...(isSchema(items) ? rowsOf(items, `${path}[]`) : []),
    ...(isSchema(additionalProperties) ? rowsOf(additionalProperties, `${path}.*`) : []),
  ]);
  return [...ownRows, ...nestedRows];
};

/** Returns the name, type and description of each field, including nested ones such as `letters[].key`. */
export const fieldRows = (schema: z.ZodType): readonly (readonly string[])[] =>
  rowsOf(z.toJSONSchema(schema, { io: 'input' }), '');
