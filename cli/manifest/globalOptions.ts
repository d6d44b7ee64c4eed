/** The options that every command accepts. */

import { loginOptions } from '../loginOptions.ts';
import type { OptionSpec } from './spec.ts';

export const globalOptions = [
  {
    name: 'dir',
    summary: 'cluster directory, or the name of a running cluster (ISOCHRON_DIR)',
    value: { kind: 'text', placeholder: 'dir', completes: 'directory' },
  },
  {
    name: 'nats',
    summary: 'NATS server URL (ISOCHRON_NATS, NATS_URL)',
    value: { kind: 'text', placeholder: 'url' },
  },
  ...loginOptions,
  { name: 'yes', summary: 'do not ask for confirmation' },
  { name: 'json', summary: 'print results as JSON, one object per line' },
  { name: 'quiet', summary: 'print only results and errors; init and up print nothing' },
] as const satisfies readonly OptionSpec[];
