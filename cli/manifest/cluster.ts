/** Commands that create and run clusters. */
import { defaultTemporaryCluster, detachTimeoutMsDefault } from './defaults.ts';
import type { CommandSpec, OptionSpec } from './spec.ts';
import { choice, duration, integerInRange, text } from './values.ts';

/** Maximum number of validators. A validator's rank is one byte, and 0 is reserved. */
const validatorsMax = 255;
const devicesMax = 700;
const portMax = 65_535;

const healthPortOption = {
  name: 'health-port',
  value: integerInRange(0, portMax),
} as const satisfies Partial<OptionSpec>;

export const presetOption = {
  name: 'preset',
  value: choice('lab', 'field'),
} as const satisfies Partial<OptionSpec>;

export const dnsServerOption = {
  name: 'dns-server',
  summary: 'use this DNS server instead of the system resolvers; may be repeated',
  value: text('address'),
  repeatable: true,
} as const satisfies OptionSpec;

export const clusterCommands = [
  {
    name: 'init',
    summary: 'generate keys and configuration for a new cluster',
    description:
      "Writes isochron.json, keys/, nodes/<name>/, membership.json, nats.conf, admin-bundle.txt and dns.txt into a new or empty directory. Each node directory is self-contained, so you can copy it to that node's machine. Key files are readable only by their owner.\n\nBy default, each validator gets a nats-server on free local ports. To use other machines, pass --nats with one URL, or with a comma-separated URL for each validator.",
    args: [
      {
        name: 'dir',
        summary: 'the directory to create',
        required: true,
        value: text('dir', 'directory'),
      },
    ],
    options: [
      {
        name: 'name',
        summary: 'cluster name, using a-z, 0-9 and - (default: the directory name)',
        value: text('name'),
      },
      {
        name: 'validators',
        summary: 'number of validators (nodes that can become leader)',
        value: integerInRange(1, validatorsMax),
        default: '2',
      },
      {
        name: 'devices',
        summary: 'number of devices (nodes that only follow)',
        value: integerInRange(0, devicesMax),
        default: '1',
      },
      {
        name: 'mat-threshold',
        summary:
          'number of validators required to sign an admission token (default: a majority if there are three or more, otherwise 1)',
        value: integerInRange(1, validatorsMax),
      },
      {
        name: 'mac',
        summary: "MAC address of a node's radio, such as device-1=02:00:5e:10:00:01; may be repeated",
        value: text('node=mac'),
        repeatable: true,
      },
      {
        ...presetOption,
        summary:
          'base parameters: lab for one machine (5 s epochs, a beacon every second), field for deployed radios (30 s epochs, a beacon every 5 s)',
        default: 'lab',
      },
      {
        name: 'network',
        summary:
          'where the servers listen: private (this machine only), public (its public IPv4 address, with TLS) or auto (public if it has such an address)',
        value: choice('private', 'public', 'auto'),
        default: 'private',
      },
      { name: 'websocket', summary: 'also open a WebSocket port on each server, for your own browser clients' },
      {
        name: 'epoch-duration',
        summary: 'epoch length (default: from the preset); short for --set epochDurationMs=time',
        value: duration,
      },
      {
        name: 'set',
        summary: 'override a preset parameter, as listed by isochron config; may be repeated',
        value: text('name=value'),
        repeatable: true,
      },
    ],
    examples: {
      'isochron init lab': 'create two validators and one device on this machine',
      'isochron init site --validators 3 --devices 8 --preset field': 'create a larger cluster for slow radios',
      'isochron init drift --epoch-duration 10s --set epochTolerance=2':
        'use longer epochs and tolerate more clock drift',
    },
  },
  {
    name: 'up',
    summary: 'run a whole cluster on this machine',
    description:
      'Starts a process for each node and a nats-server for each validator, restarts any that fail, and reports when all nodes agree on an epoch. Without a directory, it creates a temporary cluster and removes it on exit. On a terminal it shows a live table.\n\nA missing nats-server is downloaded with apt-get (without root) or Homebrew, unless ISOCHRON_NO_INSTALL=1 is set.\n\nSIGINT, SIGTERM or closing the terminal shuts the cluster down gracefully (exit 0). Under nohup it keeps running after the terminal closes. Nodes and servers always exit with it.',
    json: "one line when the cluster is ready; its `console` URL contains the read-only web UI's token, which is otherwise printed only on a terminal",
    args: [{ name: 'dir', summary: 'directory created by init', value: text('dir', 'directory') }],
    options: [
      { name: 'detach', short: 'd', summary: 'run in the background; stop it with: isochron down' },
      { name: 'wait', summary: 'with -d only: wait until all nodes agree on an epoch' },
      {
        name: 'timeout',
        summary: `with -d only: stop the cluster and exit 5 if the wait takes longer than this (default: ${detachTimeoutMsDefault / 1_000}s)`,
        value: duration,
      },
      { name: 'for', summary: 'how long to run the cluster once it is ready', value: duration },
      {
        ...presetOption,
        summary: `parameter preset for a temporary cluster (default: ${defaultTemporaryCluster.preset})`,
      },
      {
        name: 'validators',
        summary: `number of validators in a temporary cluster (default: ${defaultTemporaryCluster.validators})`,
        value: integerInRange(1, validatorsMax),
      },
      {
        name: 'devices',
        summary: `number of devices in a temporary cluster (default: ${defaultTemporaryCluster.devices})`,
        value: integerInRange(0, devicesMax),
      },
      {
        ...healthPortOption,
        summary:
          'port for /livez, /readyz and /metrics (default: health in isochron.json, or a free port on 127.0.0.1, which status shows)',
      },
    ],
    examples: {
      'isochron up': 'run a temporary cluster until Ctrl-C',
      'isochron up lab -d --wait': 'run the cluster in lab/ in the background',
      'isochron up --json --for 30s': 'run for 30 seconds and report readiness as JSON',
    },
    runsUntilSignal: true,
  },
  {
    name: 'down',
    summary: 'stop a cluster started with up',
    description:
      'Shuts the cluster down gracefully and waits for it to exit. It also succeeds if the cluster is not running.',
    args: [{ name: 'dir', summary: 'the cluster directory', value: text('dir', 'cluster') }],
    options: [
      { name: 'timeout', summary: 'how long to wait for the cluster to stop', value: duration, default: '30s' },
    ],
    examples: { 'isochron down': 'stop the only running cluster' },
  },
  {
    name: 'ls',
    summary: 'list the clusters and applications on this machine',
    description:
      'Lists the clusters that the current user has started with isochron up, and the applications that run with inspect: true or ISOCHRON_INSPECT.',
    json: '{clusters: [{cluster, dir, nats, console, health, pid}], applications: [{name, pid}]}; console is the web UI URL, including its token',
    args: [],
    options: [],
    examples: { 'isochron ls': 'look up a cluster directory for --dir' },
  },
  {
    name: 'node',
    summary: 'run one node in the foreground',
    description:
      "Validates the node's files (exit 2 if one is invalid), then runs until SIGINT or SIGTERM (exit 0). It logs NDJSON to stdout. While NATS is unreachable, the node advances epochs on its own clock and keeps reconnecting. With the field preset, it rejects a directory that contains system.nk or admin.nk.",
    args: [
      {
        name: 'dir',
        summary: 'a node directory created by init, such as lab/nodes/validator-1',
        required: true,
        value: text('dir', 'directory'),
      },
    ],
    options: [
      {
        ...healthPortOption,
        summary:
          'port for /livez, /readyz and /metrics; 0 picks a free port (default: health in isochron.json, otherwise none)',
      },
      {
        name: 'udp',
        summary:
          'also send and receive beacons over UDP on this address (default: udp in isochron.json, otherwise none)',
        value: text('address:port'),
      },
    ],
    examples: {
      'isochron node lab/nodes/validator-1': 'run one validator',
      'isochron node validator-1 --health-port 9464': 'also serve health probes',
      'isochron node device-1 --udp 192.168.1.255:4210': 'receive beacons over UDP while NATS is unreachable',
    },
    runsUntilSignal: true,
  },
  {
    name: 'join',
    summary: 'prepare a new device and print its join request',
    description:
      "Run this on the new device. It writes a node directory with a configuration and keys that never leave the machine, then prints a signed join request for an administrator. isochron node waits until the device has been added, and accepts only a membership authorised by the cluster's system key. Specify the servers with --nats, or discover them with --bootstrap. Servers with TLS need --ca or --fingerprint.",
    json: '{dir, cluster, name, role, request}',
    args: [
      {
        name: 'dir',
        summary: 'the directory to create',
        required: true,
        value: text('dir', 'directory'),
      },
    ],
    options: [
      {
        name: 'system-pubkey',
        summary: "the cluster's public system key (systemKey in any isochron.json); required",
        value: text('key'),
      },
      { name: 'cluster', summary: 'cluster name (default: as reported by the servers)', value: text('name') },
      { name: 'name', summary: 'node name (default: the directory name)', value: text('name') },
      {
        name: 'bootstrap',
        summary: 'discover servers from a domain with dnsaddr records, or from a multiaddr; may be repeated',
        value: text('domain or address'),
        repeatable: true,
      },
      dnsServerOption,
      {
        name: 'ca',
        summary: "CA certificate for verifying the servers, such as the cluster directory's ca.pem; also --tlsca",
        value: text('file', 'file'),
      },
      {
        name: 'fingerprint',
        summary: "SHA-256 fingerprint of a server's certificate, as an alternative to --ca; may be repeated",
        value: text('hex'),
        repeatable: true,
      },
      { name: 'mac', summary: "MAC address of the device's radio (default: random)", value: text('mac') },
      { ...presetOption, summary: 'preset to use until the device has joined', default: 'lab' },
      {
        name: 'set',
        summary: 'override a cluster parameter for this node; may be repeated',
        value: text('name=value'),
        repeatable: true,
      },
    ],
    examples: {
      'isochron join device-9 --system-pubkey UABC… --bootstrap example.com --ca ca.pem':
        'prepare a device that discovers its cluster through DNS',
    },
  },
] as const satisfies readonly CommandSpec[];
