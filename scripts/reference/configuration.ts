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
    '3. Wait until `isochron status --check` passes. Meanwhile, it names the nodes with older values, and what they are waiting for.',
    '',
    'Only the values that were edited in this directory are signed. The others follow each membership that the directory adopts or restores, so a second administrator or an old backup reverts nothing. If an unsigned edit would be invalid together with the adopted values, the signed values replace all unsigned edits.',
    '',
    '`matRegion`, `matTtlMs`, `onlyMeasuredKeys` and `onlySealedSecrets` take effect at once. For any other change, each node restarts itself, including a node that was off:',
    '',
    '| Node | When it restarts |',
    '|---|---|',
    '| Device | In turn, at two devices per second. A device that started less than 30 seconds ago restarts at once. |',
    "| Validator | One at a time, while all other validators are healthy. Faults of their radios and folders, and an old nats-server, are ignored. So is a validator's lack of the cluster time, if this validator lacks it too, or if the other one has already applied a new `beaconIntervalMs`. A validator that lacks the time also ignores faults of the ledger. |",
    '| Any node with a full disk, or with files from which it could not start | Once you have fixed the cause. It keeps running until then. |',
    '| Any node on version 0.11 | When you restart it. It applies only `onlySealedSecrets` at once. |',
    '',
    'To undo a harmful value, sign the earlier one again. A node receives it even while it is unsynchronised.',
    '',
    "`storeMemoryMb`, `storeFileMb` and `ledger` may differ between machines, so each node reads them from its own `isochron.json`. `isochron up` copies them there from the cluster directory's file. A cluster that version 0.10 or earlier created reads all parameters from those files, until `isochron upgrade` has signed them, and `membership renew` refuses a change until then.",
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
