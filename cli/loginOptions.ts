/** The global options for connecting to NATS servers that do not belong to an Isochron cluster. */
import { resolve } from 'node:path';
import type { GlobalOptions } from '../cluster/findCluster.ts';

const fileValueSpec = { kind: 'text', placeholder: 'file', completes: 'file' } as const;
const nameValueSpec = { kind: 'text', placeholder: 'name' } as const;

export const loginOptions = [
  { name: 'creds', field: 'creds', summary: 'NATS .creds file or nkey seed file (NATS_CREDS)', value: fileValueSpec },
  { name: 'tlsca', field: 'tlsca', summary: 'CA certificate of the NATS servers (NATS_CA)', value: fileValueSpec },
  { name: 'tlscert', field: 'tlscert', summary: 'NATS client certificate (NATS_CERT)', value: fileValueSpec },
  { name: 'tlskey', field: 'tlskey', summary: 'private key of that certificate (NATS_KEY)', value: fileValueSpec },
  { name: 'insecure', field: 'insecure', summary: 'allow a remote NATS server without TLS' },
  { name: 'js-domain', field: 'domain', summary: 'JetStream domain (NATS_JS_DOMAIN)', value: nameValueSpec },
  {
    name: 'inbox-prefix',
    field: 'inboxPrefix',
    summary: 'prefix of reply subjects (NATS_INBOX_PREFIX)',
    value: nameValueSpec,
  },
] as const;

/** Returns the CA certificate file from the command's `--ca` option, or else from the global `--tlsca`. */
export const selectCaFile = ({ login }: GlobalOptions, args: { readonly ca: string | undefined }): string | undefined =>
  args.ca ?? login?.tlsca;

/** Converts the connection options back to command-line arguments, with absolute paths, for a service. */
export const loginArguments = ({ login = {} }: GlobalOptions, cwd: string): readonly string[] =>
  loginOptions.flatMap((option) => {
    const value = login[option.field];
    if (typeof value !== 'string') return value ? [`--${option.name}`] : [];
    return [`--${option.name}`, 'value' in option && option.value === fileValueSpec ? resolve(cwd, value) : value];
  });
