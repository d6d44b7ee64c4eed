/** Parses the `--set` option of `init` and `join`, such as `epochTolerance=2` or `pilotPlan.pilotSlots=0,5`. */
import { commandText } from '../../../cluster/commandText.ts';
import { UsageError } from '../../../cluster/errors.ts';
import { type Parameters, type Preset, parametersSchema, presets } from '../../../protocol/parameters.ts';
import { parseDuration } from '../../times.ts';

/** The subset of a zod schema that this file needs. */
interface Schema {
  readonly shape?: Readonly<Record<string, Schema>>;
  safeParse(value: unknown): { readonly success: boolean };
}

/**
 * Converts `--set` values to parameter overrides. `parseParameters` validates them later.
 * @throws UsageError
 */
export const parameterChanges = (preset: Preset, settings: readonly string[]): Partial<Parameters> => {
  const changes: Record<string, unknown> = {};
  const valuesByPath = new Map<string, string>();
  for (const setting of settings) {
    const [, name, field, text] = /^(\w+)(?:\.(\w+))?=(.*)$/s.exec(setting) ?? [];
    if (name === undefined || text === undefined)
      throw new UsageError(`--set: expected name=value, such as epochTolerance=2, got '${setting}'`);
    const parentSchema = findFieldSchema(parametersSchema, name);
    const schema = field === undefined ? parentSchema : findFieldSchema(parentSchema, field);
    if (schema === undefined) {
      const configCommand = commandText(['config', '--preset', preset]);
      throw new UsageError(`--set: expected a parameter listed by ${configCommand}, got '${setting}'`);
    }
    const value = parseParameterValue(field ?? name, text, schema);
    const path = field === undefined ? name : `${name}.${field}`;
    const json = JSON.stringify(value);
    // A whole object would also replace the fields that were set before it.
    if (valuesByPath.has(path) ? valuesByPath.get(path) !== json : path in changes)
      throw new UsageError(`--set: expected one value for ${path}, got two`);
    valuesByPath.set(path, json);
    const currentValue = (changes[name] ?? presets[preset][name as keyof Parameters]) as object;
    changes[name] = field === undefined ? value : { ...currentValue, [field]: value };
  }
  return changes;
};

const findFieldSchema = (schema: Schema | undefined, name: string): Schema | undefined =>
  schema?.shape !== undefined && Object.hasOwn(schema.shape, name) ? schema.shape[name] : undefined;

/**
 * Parses the text as a duration, JSON, a list and a plain string, and returns the first result that the schema accepts.
 */
const parseParameterValue = (name: string, text: string, schema: Schema): unknown => {
  const duration = name.endsWith('Ms') ? parseDuration(text) : undefined;
  const candidates = [duration, tryParseJson(text), tryParseJson(`[${text}]`), text, text.split(',')];
  return (
    candidates.find((candidate) => schema.safeParse(candidate).success) ??
    candidates.find((candidate) => candidate !== undefined)
  );
};

/** Returns undefined for invalid JSON, so that the caller can try the next interpretation. */
const tryParseJson = (text: string): unknown => {
  try {
    return JSON.parse(text);
  } catch {
    return undefined;
  }
};
