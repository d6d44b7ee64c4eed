/** The schemas of `isochron.json`, for a cluster directory and for a node directory. */

import { isIP } from 'node:net';
import { z } from 'zod';
import { invalidUdpAddressMessage, parseUdpAddress } from '../../bus/udp.ts';
import { isBootstrapAddress } from '../../protocol/membership/multiaddr.ts';
import { isNkeyPublic } from '../../protocol/nkeys.ts';
import { isName } from '../../protocol/roles.ts';
import { checkForOctalAddress, stripInvisibleCharacters, toAsciiDomains } from '../../protocol/text.ts';

/** A string schema that reports the same message for every kind of failure. */
const stringMatching = (errorMessage: string, isValid: (text: string) => boolean) =>
  z.string(errorMessage).refine(isValid, errorMessage);
const nonEmptyString = (errorMessage: string) => z.string(errorMessage).min(1, errorMessage);
const portSchemaWithMin = (min: number, errorMessage = `expected a port, ${min} to 65535`) =>
  z.int(errorMessage).min(min, errorMessage).max(65_535, errorMessage);

const nameSchema = stringMatching('expected [a-z0-9-]{1,32}', isName);
export const port = portSchemaWithMin(1);
/** Port 0 selects any free port. */
const listeningPortSchema = portSchemaWithMin(0);
export const invalidNatsUrlMessage = 'expected nats://host:port or tls://host:port, with a port from 1 to 65535';
/** Matches a host name, an IPv4 address or a bracketed IPv6 address, with an optional port. */
const natsUrlPattern = /^(?:nats|tls):\/\/(?:[^\s/@:[\]?#,;]+|\[[0-9a-fA-F:.]+\])(?::(\d{1,5}))?$/;
const isNatsUrl = (text: string): boolean => {
  const [match, port = '4222'] = natsUrlPattern.exec(text) ?? [];
  return match !== undefined && Number(port) >= 1 && Number(port) <= 65_535 && URL.canParse(text);
};
const noOctalAddress = z.refine<string>((text) => checkForOctalAddress(text) === undefined, {
  error: ({ input }) => `expected ${checkForOctalAddress(String(input))}`,
});
export const natsUrlSchema = z
  .string(invalidNatsUrlMessage)
  .transform(toAsciiDomains)
  .refine(isNatsUrl, invalidNatsUrlMessage)
  .check(noOctalAddress);

/** Normalises a server URL typed by a user, or returns undefined if it is invalid. */
export const normalizeServerUrl = (text: string): string | undefined =>
  natsUrlSchema.safeParse(stripInvisibleCharacters(text).trim()).data;
export const publicKeySchema = stringMatching('expected a public user nkey (U…)', isNkeyPublic);
const presetSchema = z.enum(['lab', 'field'], 'expected "lab" or "field"');
export const invalidBootstrapMessage = 'expected a domain, or a multiaddr such as /dns4/v1.example.com/tcp/4222';
const bootstrapEntriesMax = 16;
export const invalidDnsServerMessage = 'expected the IP address of a DNS server, with or without a port';
const isDnsServer = (text: string): boolean => isIP(text) !== 0 || /^(?:[\d.]+|\[[0-9a-fA-F:.]+\]):\d{1,5}$/.test(text);
export const dnsServerSchema = stringMatching(invalidDnsServerMessage, isDnsServer).check(noOctalAddress);

const commonFields = {
  cluster: nameSchema.describe('The cluster name. It is written by `init` and must not be changed.'),
  preset: presetSchema.describe('The preset that supplies the default parameters.'),
  parameters: z
    .record(z.string(), z.unknown(), 'expected an object of parameters that differ from the preset')
    .default({})
    .describe(
      'Parameters that differ from the preset. Those on which nodes must agree take effect only once they are signed.',
    ),
  systemKey: publicKeySchema.describe(
    'The public system key. Administrators authorised by this key may change the membership.',
  ),
  keyEngine: nonEmptyString('expected the path of a module')
    .optional()
    .describe('Path of an ES module that derives device keys (docs/identity.md), relative to this file.'),
  actors: nonEmptyString('expected the path of a module')
    .optional()
    .describe('Path of an ES module with your own actors for the nodes (docs/node-actors.md), relative to this file.'),
  bootstrap: z
    .array(stringMatching(invalidBootstrapMessage, isBootstrapAddress), 'expected an array of domains and multiaddrs')
    .max(bootstrapEntriesMax, `expected at most ${bootstrapEntriesMax}`)
    .optional()
    .describe('Domains and multiaddrs for discovering more servers (docs/membership.md).'),
  dnsServers: z
    .array(dnsServerSchema, 'expected an array of addresses')
    .min(1, 'expected at least one address')
    .optional()
    .describe('DNS servers used to resolve the `bootstrap` domains, instead of the system resolver.'),
};

const tlsFileSchema = nonEmptyString('expected a path');
export const tlsSchema = z
  .strictObject({
    caFile: tlsFileSchema.optional().describe('The certificate authority that signed the server certificate.'),
    certFile: tlsFileSchema.optional().describe('The client certificate, for servers that require one.'),
    keyFile: tlsFileSchema.optional().describe('The private key for `certFile`.'),
  })
  .describe('Paths of PEM files, relative to this file.');

/** Rejects typos such as `127,0,0,1`, which would otherwise be treated as an unresolvable host name. */
const addressSchema = stringMatching('expected an address', (text) => /^[^\s,;/]+$/.test(text)).check(noOctalAddress);

const healthSchema = z
  .strictObject({
    host: addressSchema.optional().describe('Default: 127.0.0.1.'),
    port: listeningPortSchema.describe('The port to listen on, or 0 for any free port.'),
  })
  .describe('The address on which `/livez`, `/readyz` and `/metrics` are served (docs/health.md).');
export type HealthJson = z.infer<typeof healthSchema>;

const notLoopbackMessage = 'expected 127.0.0.1, ::1 or localhost, because keys must not leave the machine unencrypted';
const serviceSchema = z
  .strictObject({
    host: z
      .enum(['127.0.0.1', '::1', 'localhost'], notLoopbackMessage)
      .optional()
      .describe('`127.0.0.1` (default), `::1` or `localhost`.'),
    port: listeningPortSchema.describe('The port to listen on, or 0 for any free port.'),
  })
  .describe('A TCP port for local applications, in addition to the Unix socket in this directory (docs/client.md).');

const isLoopback = (host: string): boolean => host === '127.0.0.1' || host === '::1' || host === 'localhost';
const deliverySchema = z
  .strictObject({
    host: addressSchema.optional().describe('Default: 127.0.0.1. Any non-loopback address requires TLS.'),
    port: listeningPortSchema.optional().describe('The REST port.'),
    grpcPort: listeningPortSchema.optional().describe('The gRPC port.'),
    certFile: tlsFileSchema.optional().describe('The PEM certificate for these ports.'),
    keyFile: tlsFileSchema.optional().describe('The private key for `certFile`.'),
  })
  .refine(({ certFile, keyFile }) => (certFile === undefined) === (keyFile === undefined), {
    error: 'expected both certFile and keyFile, or neither',
  })
  .refine(({ host, certFile }) => host === undefined || isLoopback(host) || certFile !== undefined, {
    error: 'expected certFile and keyFile: connections from other machines require TLS',
  })
  .describe('The ports that share holders connect to (docs/delivery.md).');
export type DeliveryJson = z.infer<typeof deliverySchema>;

const udpAddressSchema = stringMatching(invalidUdpAddressMessage, (text) => parseUdpAddress(text) !== undefined);

const hardwareSchema = z
  .strictObject({
    source: nonEmptyString('expected a file, rtl_tcp://host:port or sim:').describe(
      'A device, a pipe, `-` for standard input, an ES module, `tcp://host:port`, `rtl_tcp://host:port` or `sim:`. Paths are relative to this file.',
    ),
    peer: nameSchema.optional().describe('The node that sends the frames, if the source does not identify the sender.'),
  })
  .describe('Radio settings (docs/hardware.md).');

const serversSchema = z
  .array(natsUrlSchema, 'expected an array of URLs')
  .min(1, 'expected at least one URL')
  .optional()
  .describe(
    'The NATS servers of all validators. A node lists its own server first. If absent, `url` is the only server.',
  );
const firstUrlSchema = natsUrlSchema.describe("The node's own server, or the cluster's first server.");

/** The schema of a cluster's `isochron.json`. */
export const clusterConfigSchema = z.strictObject({
  ...commonFields,
  nats: z.strictObject({
    url: firstUrlSchema,
    servers: serversSchema,
    nodeUrls: z
      .record(nameSchema, natsUrlSchema, 'expected an object that maps node names to URLs')
      .optional()
      .describe('Server URLs by node name. They override `url` for nodes that connect through a tunnel or proxy.'),
    websocketPort: port
      .optional()
      .describe(
        'The WebSocket port of the server at `url`, which `init --websocket` sets. Without it, neither a single server nor a server that you add later has a WebSocket listener.',
      ),
    tls: tlsSchema.optional(),
  }),
  health: healthSchema.optional(),
  hardware: hardwareSchema.optional().describe('The default radio, for nodes that do not configure their own.'),
});
export type ClusterConfigJson = z.infer<typeof clusterConfigSchema>;

/** The schema of a node's `isochron.json`. A node directory is self-contained and can be copied to another machine. */
export const nodeConfigSchema = z.strictObject({
  ...commonFields,
  name: nameSchema.describe('The node name, as listed in the membership.'),
  role: z.enum(['validator', 'device'], 'expected "validator" or "device"').describe('`validator` or `device`.'),
  nats: z.strictObject({ url: firstUrlSchema, servers: serversSchema, tls: tlsSchema.optional() }),
  health: healthSchema.optional(),
  service: serviceSchema.optional(),
  delivery: deliverySchema.optional(),
  udp: udpAddressSchema
    .optional()
    .describe('The `address:port` on which beacons are sent and received over UDP (docs/time.md).'),
  hardware: hardwareSchema
    .extend({
      sink: nonEmptyString('expected a pipe or tcp://host:port, with ?type= and &rate=')
        .optional()
        .describe(
          'The pipe or `tcp://host:port` to which the node writes its pilots, such as `tx?type=ci8&rate=20e6`.',
        ),
      isolation: z
        .enum(['inline', 'thread'], 'expected "inline" or "thread"')
        .optional()
        .describe('Where the sampler runs: `thread` (default), or `inline` for a radio that delivers few frames.'),
    })
    .describe('Radio settings (docs/hardware.md).')
    .optional(),
  folder: z
    .strictObject({
      path: nonEmptyString('expected the path of a folder').describe('An existing folder, relative to this file.'),
      share: nameSchema.optional().describe('The sync group that the folder belongs to. Default: `files`.'),
    })
    .optional()
    .describe('A folder that this validator syncs through the cluster (docs/replication.md).'),
});
export type NodeConfigJson = z.infer<typeof nodeConfigSchema>;
