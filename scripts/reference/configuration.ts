/** Generates docs/configuration.md from the schemas of `isochron.json` and of the cluster parameters. */
import type { z } from 'zod';
import { clusterConfigSchema, nodeConfigSchema } from '../../cluster/files/configSchema.ts';
import { describeRange, parametersSchema, presets } from '../../protocol/parameters.ts';
import { variables } from './variables.ts';

/** The parts of a zod schema that this generator reads. `unwrap` removes wrappers such as `optional`. */
interface DescribedSchema {
  readonly description?: string | undefined;
  readonly shape?: Readonly<Record<string, DescribedSchema>>;
  readonly unwrap?: () => DescribedSchema;
}

const findShape = (schema: DescribedSchema): DescribedSchema['shape'] =>
  schema.shape ?? (schema.unwrap === undefined ? undefined : findShape(schema.unwrap()));

const findDescription = (schema: DescribedSchema): string =>
  schema.description ?? (schema.unwrap === undefined ? '' : findDescription(schema.unwrap()));

const formatDescription = (text: string): string =>
  text.replace(/\(docs\/(\w+)\.md\)/g, (_, page: string) => `([${page}](${page}.md))`).replaceAll('|', '\\|');

/** Returns a table row for each field, including nested fields. */
const fieldRows = (schema: DescribedSchema, path = ''): readonly string[] =>
  Object.entries(findShape(schema) ?? {}).flatMap(([name, field]) => {
    const text = findDescription(field);
    const ownRows = text === '' ? [] : [`| \`${path}${name}\` | ${formatDescription(text)} |`];
    return [...ownRows, ...fieldRows(field, `${path}${name}.`)];
  });

const valueText = (value: unknown): string => {
  if (typeof value === 'number') return value.toLocaleString('en');
  return typeof value === 'string' ? value : `\`${JSON.stringify(value)}\``;
};

/** Returns a table row for each parameter, with its value in both presets, its range and its description. */
const parameterRows = (
  schema: DescribedSchema,
  labPreset: Readonly<Record<string, unknown>>,
  fieldPreset: Readonly<Record<string, unknown>>,
  path = '',
): readonly string[] =>
  Object.entries(findShape(schema) ?? {}).flatMap(([name, parameter]) => {
    if (findShape(parameter) !== undefined) {
      const nestedValues = (values: Readonly<Record<string, unknown>>) =>
        values[name] as Readonly<Record<string, unknown>>;
      return parameterRows(parameter, nestedValues(labPreset), nestedValues(fieldPreset), `${path}${name}.`);
    }
    const values = [labPreset[name], fieldPreset[name]].map(valueText);
    const defaultText = values[0] === values[1] ? values[0] : values.join(' / ');
    return [
      `| \`${path}${name}\` | ${defaultText} | ${describeRange(parameter as z.ZodType) ?? ''} | ${formatDescription(findDescription(parameter))} |`,
    ];
  });

export const configurationPage = (): string =>
  [
    '# Configuration',
    '',
    'Generated from the validation schemas by `npm run docs`. `isochron init` writes a complete configuration, so you only need to add optional settings. If a field is invalid, startup fails with exit code 2 and the error identifies the field. `isochron config` prints the effective configuration.',
    '',
    '## Node configuration',
    '',
    'Each node reads `isochron.json` from its own directory. Restart the node after you change the file.',
    '',
    '```json',
    '{',
    '  "cluster": "lab", "preset": "lab", "systemKey": "U…", "name": "device-1", "role": "device",',
    '  "nats": { "url": "nats://127.0.0.1:4222" },',
    '  "health": { "port": 9464 }',
    '}',
    '```',
    '',
    '| Field | Description |',
    '|---|---|',
    ...fieldRows(nodeConfigSchema as unknown as DescribedSchema),
    '',
    '## Cluster configuration',
    '',
    'The `isochron.json` in the cluster directory is used by `isochron up` and by every command that connects to the cluster.',
    '',
    '| Field | Description |',
    '|---|---|',
    ...fieldRows(clusterConfigSchema as unknown as DescribedSchema),
    '',
    '## Parameters',
    '',
    'Set parameters when you create the cluster, as in `isochron init lab --set epochTolerance=2`. Nodes read them from the signed membership, so they all use the same values. To change one later:',
    '',
    "1. Edit `parameters` in the cluster directory's `isochron.json`. `epochDurationMs` cannot be changed.",
    '2. Run `isochron membership renew`, which shows the change, signs it and sends it to the nodes.',
    '3. Restart the nodes one at a time. Until then, `isochron status --check` fails, and names the nodes with older values.',
    '',
    "`storeMemoryMb`, `storeFileMb` and `ledger` may differ between machines, so each node reads them from its own `isochron.json`. `isochron up` copies them there from the cluster directory's file. A cluster that version 0.10 or earlier created reads all parameters from those files, until `isochron upgrade` has signed them.",
    '',
    'Where two defaults are shown, the first applies to the `lab` preset and the second to `field`.',
    '',
    '| Parameter | Default (lab / field) | Range | Description |',
    '|---|---|---|---|',
    ...parameterRows(parametersSchema as unknown as DescribedSchema, presets.lab, presets.field),
    '',
    '## Environment variables',
    '',
    'Environment variables override configuration files, and command-line options override both.',
    '',
    '| Variable | Description |',
    '|---|---|',
    ...Object.entries(variables).map(([name, description]) => `| \`${name}\` | ${formatDescription(description)} |`),
    '',
  ].join('\n');
