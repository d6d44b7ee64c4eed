/** Arguments and options that several commands have in common. */
import type { ArgumentSpec, OptionSpec } from './spec.ts';
import { text } from './values.ts';

export const optionalIdArgument = {
  name: 'id',
  summary: 'a node (validator-1) or an actor (validator-1/election)',
  value: text('id', 'node'),
} as const satisfies ArgumentSpec;

export const requiredIdArgument = { ...optionalIdArgument, required: true } as const satisfies ArgumentSpec;

export const keyOption = {
  name: 'key',
  summary: 'the key of a keyed actor',
  value: text('key'),
} as const satisfies OptionSpec;

export const deputyOption = {
  name: 'deputy',
  summary: "a deputy's key file, used instead of keys/system.nk; repeat it for each deputy",
  value: text('file', 'file'),
  repeatable: true,
} as const satisfies OptionSpec;

export const adminKeyOption = {
  name: 'admin-key',
  summary: 'administrator key file or admin bundle (default: keys/admin.nk)',
  value: text('file', 'file'),
} as const satisfies OptionSpec;

export const maxBytesOption = (purpose: string) =>
  ({
    name: 'max-bytes',
    summary: `${purpose}, such as 500MB or 20GB (default: no limit, unless the account requires one)`,
    value: { kind: 'size' },
  }) as const satisfies OptionSpec;

export const monitorOption = {
  name: 'monitor',
  summary: 'monitoring port of one of your own NATS servers, such as http://n1:8222, to check fsync; may be repeated',
  value: text('url'),
  repeatable: true,
} as const satisfies OptionSpec;
