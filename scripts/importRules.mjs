/**
 * The import rules, which ARCHITECTURE.md summarises. Run this script after changing a table: it writes the rules for
 * Biome to test/conventions/imports.jsonc. With `--check`, it fails if that file is outdated.
 *
 * A table lists folders (`bus/`), files (`replication/index.ts`) and packages. `node` stands for Node's modules, except
 * those for time and randomness, which come from the World. `*` allows every package, and `-` forbids something again.
 */
import { readdirSync, readFileSync, writeFileSync } from 'node:fs';

/** The folders of `runtime/`, from the lowest layer to the highest. None may import a folder that follows it. */
const runtimeLayers = [
  'base',
  'clock',
  'options',
  'world',
  'observability',
  'watchdog',
  'core',
  'inspect',
  'isolation',
  'supervisor',
  'durable',
  'jobs',
  'system',
  'gateway',
];

const library = 'runtime/ storage/ bus/ timing/ protocol/';
const placeholders = 'runtime/core/definition/placeholder.ts';
const natsClient = 'nats @nats-io/{jetstream,kv,obj}';

/** What each folder may import besides its own files. A row for a subfolder replaces the row of its parent. */
const folders = {
  'protocol/': 'zod cbor-x libsodium-wrappers-sumo shamir-secret-sharing @noble/** @scure/base',
  'timing/': 'protocol/',
  'hardware/': 'timing/ protocol/ node zod fflate fft.js papaparse',
  'bus/': 'timing/ protocol/ node zod cbor-x nats',
  'storage/': `bus/ timing/ protocol/ node zod cbor-x libsql ${natsClient}`,
  'runtime/': 'storage/ bus/ timing/ protocol/ node zod cbor-x xstate croner pino prom-client @opentelemetry/api',
  'runtime/clock/': 'timing/ protocol/ node:* node:*/promises',
  'machines/': `${placeholders} timing/ protocol/ xstate`,
  'actors/': `machines/ hardware/ ${library} zod`,
  'simulation/': `actors/ ${library} node zod`,
  'cluster/': `actors/ ${library} node zod rotating-file-stream`,
  'client/': `cluster/ ${library} node zod`,
  'client/remote/': 'runtime/ timing/ protocol/ xstate eventsource-parser',
  'replication/': `cluster/ -cluster/{webUi,delivery,host}/ machines/conflictResolver.ts ${library} node zod`,
  'replication/host/': `cluster/ ${library} node zod nats`,
  'replication/messages/': 'timing/ protocol/ zod',
  'replication/server/': `${library} zod ${natsClient}`,
  'replication/statecharts/': `${placeholders} timing/ xstate`,
  'visualizer/': `* -nats -xstate -libsql -node:* -node:*/promises replication/{index,messages/summary,messages/versionGroups}.ts
    cluster/status/{actorProblems,fleetReport,gather,health,pacing,storedLetters,timeline,view}.ts
    cluster/membership/{heldMembership,nextStep,placement,planText}.ts cluster/webUi/tabMessages.ts
    bus/ -bus/{nats/transport,nats/natsPrivate,udp}.ts timing/ protocol/`,
  'cli/': `visualizer/chart/ replication/index.ts ./replication/{conflicts,replicate}.ts client/ cluster/ simulation/
    actors/ machines/ hardware/ ${library} node zod cbor-x commander diff fast-png qr @bomb.sh/tab`,
  'cli/replication/': `replication/ client/ cluster/ ${library} node zod`,
};

/** What single files may import in addition. */
const files = {
  'protocol/commonJsBundle.ts': 'node:url',
  'protocol/textFile.ts': '@exodus/bytes/encoding-lite.js',
  'protocol/crypto.ts': 'node:crypto',
  'protocol/delivery/curve.ts': 'node:{crypto,module}',
  'bus/nats/{certificateChain,clusterTrust,natsPrivate}.ts': 'node:crypto nats/**',
  'cluster/files/servers/certificates.ts': 'node:crypto',
  'cluster/files/servers/certificateEncoding.ts': 'node:crypto @peculiar/{asn1-schema,asn1-x509}',
  'client/inspectHttp.ts': 'eventsource-parser',
  'cluster/webUi/bridge.ts': 'ws',
  'cluster/delivery/grpc.ts': 'node:crypto @grpc/**',
  'client/delivery/httpTransports.ts': 'node:crypto @grpc/**',
  'replication/disk/ignore.ts': 'ignore',
  'replication/server/lanTransfer.ts': 'node:{net,os,tls}',
};

// ── Biome's format ──────────────────────────────────────────────────────────

const rootFolders = [...new Set(Object.keys(folders).map((path) => path.split('/')[0])), 'bench', 'scripts', 'test'];
const nodeModules = 'node:* node:*/promises -node:{crypto,perf_hooks,timers,timers/promises}';

/** Biome matches the text of an import, so a path needs a wildcard for its leading `../`. */
const toGlob = (name) => (/^\w.*(\/|\.ts)$/.test(name) ? `**/${name.replace(/\/$/, '/**')}` : name);

/** Returns Biome's patterns for a row. The last match wins, and a leading `!` allows an import. */
const toPatterns = (row, forbidden) => {
  const names = row.split(/\s+/).flatMap((name) => (name === 'node' ? nodeModules.split(' ') : name));
  return [
    ...(names.includes('*') ? [] : ['**', '!{.,..}/**']),
    `**/{${rootFolders}}/**`,
    ...forbidden,
    ...names
      .filter((name) => name !== '*')
      .map((name) => (name[0] === '-' ? toGlob(name.slice(1)) : `!${toGlob(name)}`)),
  ];
};

const message = 'This import is not allowed in this folder. See ARCHITECTURE.md and scripts/importRules.mjs.';

/** Returns the rule for a folder or a file. It inherits the row of the closest folder that has one. */
const toOverride = (path, { extras = '', forbidden = [] } = {}) => {
  const row = folders[Object.keys(folders).findLast((folder) => path.startsWith(folder))];
  const patterns = [{ message, group: toPatterns(`${row} ${extras}`.trim(), forbidden) }];
  const rules = { style: { noRestrictedImports: { level: 'error', options: { patterns } } } };
  return { includes: [path.replace(/\/$/, '/**')], linter: { rules } };
};

/** The entry points export every layer, so they count as the highest one. */
const entryPoints = '{..,../..,../../..,../../../..}/{index,ledger,actor}.ts';
const layersFrom = (index) => [entryPoints, ...runtimeLayers.slice(index).map((layer) => `**/${layer}/**`)];

// If several overrides include a file, only the last one applies.
const overrides = [
  ...Object.keys(folders).map((folder) => toOverride(folder)),
  ...runtimeLayers.map((layer, index) => toOverride(`runtime/${layer}/`, { forbidden: layersFrom(index + 1) })),
  toOverride('runtime/{version,rawDeflate}.ts', { forbidden: layersFrom(0) }),
  ...Object.entries(files).map(([file, extras]) => toOverride(file, { extras })),
];

const output = new URL('../test/conventions/imports.jsonc', import.meta.url);
const text = `// Generated by scripts/importRules.mjs. Edit the tables there.
{ "overrides": [
${overrides.map((override) => JSON.stringify(override)).join(',\n')}
] }
`;

const fail = (problem) => {
  process.stderr.write(`import rules: ${problem}\n`);
  process.exit(1);
};

for (const entry of readdirSync(new URL('../runtime', import.meta.url), { withFileTypes: true }))
  if (entry.isDirectory() && !runtimeLayers.includes(entry.name))
    fail(`runtime/${entry.name}/ has no layer: add it to \`runtimeLayers\` in scripts/importRules.mjs`);

if (!process.argv.includes('--check')) writeFileSync(output, text);
else if (readFileSync(output, 'utf8') !== text)
  fail('test/conventions/imports.jsonc is outdated: run `node scripts/importRules.mjs`');
