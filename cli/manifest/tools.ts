/** Commands for keys, files, radios and simulations. Most of them need no cluster. */

import { dnsServerOption, presetOption } from './cluster.ts';
import { randomRunsDefault } from './defaults.ts';
import { deputyOption, monitorOption } from './shared.ts';
import type { CommandSpec } from './spec.ts';
import { choice, commaList, duration, integerInRange, text } from './values.ts';

const framesMax = 999_999_999;
/** Maximum samples per second. No supported radio is faster. */
const sampleRateMax = 999_999_999;
const slotMax = 65_535;
/** Scenarios last at most a week (simulation/scenario.ts). */
const hoursMax = 168;
const minutesMax = hoursMax * 60;
const validatorsMax = 16;
const devicesMax = 256;
const jobsMax = 1_024;
/** The largest number that the argument parser accepts. */
const numberMax = 999_999_999;

const fileValue = text('file', 'file');

export const toolCommands = [
  {
    name: 'doctor',
    summary: 'diagnose problems with this machine and the cluster',
    description:
      "Checks Node.js, nats-server, file permissions, keys, membership, ports, the clock and every component listed by isochron status. An unreachable cluster is never reported as ok. In a node directory, it checks that node's files and the cluster as the node sees it. It also reports under-replicated JetStream data and whether the servers fsync. Exits 1 if a check fails, but not for warnings.\n\nTo verify that the server enforces permissions, it publishes a forbidden message and connects without a key. This leaves two rejections in the server log.",
    args: [{ name: 'dir', summary: 'the cluster or node directory, as with --dir', value: text('dir', 'cluster') }],
    options: [
      {
        name: 'bootstrap',
        summary:
          'check only the DNS records, ports and certificates that new nodes need to find the cluster at this domain or address; --dir supplies the CA',
        value: text('domain'),
      },
      dnsServerOption,
      monitorOption,
    ],
    examples: {
      'isochron doctor --nats tls://nats.example.com': 'check the replicas on your own NATS servers',
      'isochron doctor lab': 'check the cluster in lab/',
      'isochron doctor --dir /var/lib/isochron/validator-1': 'check a node on its own machine',
      'isochron doctor --dir site --bootstrap example.com': 'check that new nodes can discover the cluster',
    },
  },
  {
    name: 'config',
    summary: 'show the effective parameters and their sources',
    description:
      'Prints the value, source and description of every cluster parameter. The source is default (the field preset), preset (where lab differs), unsigned (the nodes use another value until isochron membership renew), computed (derived from other parameters) or isochron.json. Without a cluster, it prints a preset.',
    options: [{ ...presetOption, summary: 'print this preset instead of the cluster parameters' }],
    examples: {
      'isochron config --dir lab': 'show the parameters of lab/',
      'isochron config --preset field --json': 'print the defaults as JSON',
    },
  },
  {
    name: 'keys',
    summary: 'list key files and their public keys',
    description:
      'Lists every key file in a cluster directory with its public key and file mode. It never prints private keys. Exits 1 if other users can read a key file.',
    options: [
      {
        name: 'unseal',
        summary: "first decrypt this validator's sealed keys into its directory in nodes/, which needs the system key",
        value: text('name'),
      },
      deputyOption,
    ],
    examples: { 'isochron keys --dir lab': 'list the keys in lab/' },
  },
  {
    name: 'completion',
    summary: 'print a shell completion script',
    description:
      'Prints a script that completes commands, options, clusters and node names. The bash script requires the bash-completion package. If isochron is not on the PATH, as in a checkout, first define it in bash or zsh: isochron() { npx isochron "$@"; }.',
    args: [{ name: 'shell', summary: 'bash, zsh or fish', required: true, value: choice('bash', 'zsh', 'fish') }],
    examples: {
      'source <(isochron completion bash)': 'enable completion in the current bash session',
      'source <(isochron completion zsh)': 'enable completion in the current zsh session',
      'isochron completion fish | source': 'enable completion in the current fish session',
    },
  },
  {
    name: 'complete',
    summary: 'respond to a shell completion request',
    description: 'Called by the shell completion script.',
    args: [{ name: 'words', summary: 'the words typed so far', variadic: true }],
    hidden: true,
  },
  {
    name: 'update',
    summary: 'update this git checkout of Isochron',
    description:
      'Fast-forwards the checkout to its origin, installs dependencies and builds it. If you have local commits or changes, it stops without changing anything. To bring a cluster up to date afterwards, use isochron upgrade.',
    json: '{version, latest, behind, updated}',
    options: [{ name: 'check', summary: 'change nothing; exit 1 if a newer version is available' }],
    examples: { 'isochron update --check': 'check for a new version, for example from a timer' },
  },
  {
    name: 'version',
    summary: 'print the version',
    description: 'Prints the Isochron version. With --json, it also prints the Node.js version and the platform.',
  },
  {
    name: 'capture',
    summary: 'analyse channel measurements from a radio or recording',
    description:
      "Reads Nexmon, Intel 5300, ESP32, Atheros, FeitCSI and PicoScenes captures, NumPy and MATLAB files, and raw I/Q samples. It detects the format automatically and needs no cluster. It prints a summary of senders, rates, entropy and damaged frames. For I/Q samples, frames with strong echoes are skipped unless you write 'walk.dat?correlation=0'. Exits 1 if there were no frames, and 2 if the source cannot be read. See docs/captures.md for details.",
    json: '{frame: {number, timeUs, sender, …}} for each frame, then {summary: {frames, damaged, …}}',
    args: [
      {
        name: 'source',
        summary: 'a file, pipe or device, - for standard input, tcp://host:port, rtl_tcp://host:port or sim:',
        required: true,
        value: text('source', 'file'),
      },
      { name: 'more', summary: 'additional files, read in order', variadic: true, value: text('file', 'file') },
    ],
    options: [
      {
        name: 'plot',
        summary: 'plot the amplitude of each tone; --plot walk.svg writes an image of amplitudes and phases over time',
      },
      { name: 'csv', summary: 'print a row for each frame, with the amplitude of each tone' },
      { name: 'npz', summary: 'write all frames as one NumPy array', value: fileValue },
      { name: 'mat', summary: 'write all frames as one MATLAB array', value: fileValue },
      {
        name: 'out',
        summary: 'write amplitudes averaged over six-frame windows, as CBOR',
        value: fileValue,
      },
      {
        name: 'keys',
        summary: 'check whether recordings from both ends of a link (two files) would produce matching keys',
      },
      { name: 'csi', summary: 'with --csv or --json: include the real and imaginary part of each tone' },
      {
        name: 'phase',
        summary: 'include phases with their linear slope removed, in --csv, --npz, --mat and --json --csi',
      },
      { name: 'scaled', summary: 'scale values by RSSI and gain, so that frames are comparable' },
      { name: 'sender', summary: 'include only frames from this MAC address', value: text('mac') },
      {
        name: 'only',
        summary: 'include only frames that match a filter, such as core=0,modulation=HE,from=5s,to=20s',
        value: commaList('list'),
      },
      { name: 'frames', summary: 'stop after this many frames', value: integerInRange(1, framesMax) },
      { name: 'for', summary: 'stop after this duration', value: duration },
    ],
    examples: {
      'isochron capture walk.pcap --plot walk.svg': 'plot the channel over time',
      'isochron capture walk.pcap --npz walk.npz': "export an array for numpy.load('walk.npz')['csi']",
      'isochron capture walk.pcap --csv --sender 02:00:5e:10:00:01 > walk.csv':
        'export one sender for a spreadsheet or pandas',
      'isochron capture walk.pcap --json | tail -n 1': 'print the summary as JSON',
      "isochron capture '/dev/ttyUSB0?baud=921600'": 'read an ESP32 live from a serial port',
    },
  },
  {
    name: 'pilots',
    summary: 'generate the pilot signal for a radio to transmit',
    description:
      'Fetches the pilot plan from the running cluster and writes one frame of it as a SigMF recording (<file>.sigmf-meta and <file>.sigmf-data). The transmitter must repeat the frame, starting at an epoch boundary. Each node has its own pilot, and --slot lets the two ends of a link take turns. A node with hardware.sink writes its pilots itself and needs no file. See docs/hardware.md for details.',
    json: '{file, node, datatype, rateHz, samples, starts, frameDurationMs}',
    options: [
      {
        name: 'out',
        short: 'o',
        summary: 'the recording to write',
        value: text('file', 'file'),
        default: 'pilots',
      },
      {
        name: 'node',
        summary:
          'the node that transmits the pilots (default: the node that has the name of the file, if there is one)',
        value: text('name'),
      },
      { name: 'rate', summary: 'samples per second', value: integerInRange(1, sampleRateMax), default: '20000000' },
      {
        name: 'type',
        summary: 'sample format: ci8 for HackRF, ci16_le for USRP, cf32_le for GNU Radio',
        value: choice('ci8', 'ci16_le', 'cf32_le'),
        default: 'ci16_le',
      },
      {
        name: 'slot',
        summary: 'transmit only in this slot (default: every pilot slot)',
        value: integerInRange(0, slotMax),
      },
    ],
    examples: {
      'isochron pilots -o pilots --node device-1': 'write the pilots of device-1 at the Wi-Fi sample rate',
      'isochron pilots -o device-1 --rate 2000000 --type ci8 --slot 5':
        'write a recording of 8-bit samples for a node whose peer uses slot 0',
    },
  },
  {
    name: 'sim',
    summary: 'simulate clusters with injected faults and check invariants',
    description:
      'Runs the production actors in a deterministic simulation with virtual clocks and a virtual network, so hours take seconds. It does not use a real cluster. Without --scenario, the faults are generated from the seed.\n\nIf an invariant is violated, it exits 1 and prints the seed, the shortest failing scenario that it found, and the command that reproduces it. An invalid scenario exits 2. Ctrl-C prints the results so far and exits 130. See docs/simulation.md for how to write scenarios.',
    json: '{run: {seed, scenario, virtualMs, entries, elections, epoch, traceHash, violations, shortest?, again}} for each run in seed order, then {summary: {runs, failed, firstSeed, virtualMs, realMs, speed, elections, violations}}',
    options: [
      {
        name: 'scenario',
        summary: 'a name from --list, or a JSON file (default: random scenarios)',
        value: text('name|file.json', 'file'),
      },
      { name: 'list', summary: 'list the built-in scenarios' },
      { name: 'actors', summary: 'a module with your own actors for the nodes', value: text('file', 'file') },
      {
        name: 'seed',
        summary: 'the first seed (default: from the scenario file, otherwise random)',
        value: integerInRange(0, numberMax),
      },
      {
        name: 'runs',
        summary: `number of runs, with consecutive seeds (default: ${randomRunsDefault}, or 1 with --scenario)`,
        value: integerInRange(1, numberMax),
      },
      {
        name: 'hours',
        summary:
          'virtual hours per run, added to --minutes (default: from the scenario; random scenarios last six minutes)',
        value: integerInRange(0, hoursMax),
      },
      { name: 'minutes', summary: 'virtual minutes per run', value: integerInRange(0, minutesMax) },
      { name: 'validators', summary: 'number of validators', value: integerInRange(1, validatorsMax) },
      { name: 'devices', summary: 'number of devices', value: integerInRange(0, devicesMax) },
      { name: 'preset', summary: 'parameter preset (default: field)', value: choice('lab', 'field') },
      {
        name: 'jobs',
        summary: 'number of threads, which does not affect the results (default: one per core)',
        value: integerInRange(1, jobsMax),
      },
      { name: 'no-shrink', summary: 'do not shrink a failing scenario' },
      {
        name: 'trace',
        summary:
          'write a trace of the first failing run (after shrinking), or of the first run if none fails (default: a temporary file, only after a failure)',
        value: fileValue,
      },
      {
        name: 'out',
        summary: 'write the shortest failing scenario to this file, for use with --scenario',
        value: fileValue,
      },
    ],
    examples: {
      'isochron sim': 'run twenty random scenarios',
      'isochron sim --scenario split --hours 24': 'simulate a day of network partitions',
      'isochron sim --seed 7 --runs 1 --trace 7.trace': 'repeat one run and record it for replay',
    },
  },
  {
    name: 'replay',
    summary: 'step through a simulation trace',
    description:
      'On a terminal, it shows the state of the nodes at one moment and the surrounding trace entries. Press n or → to step forward, p or ← to step back, f or v for the next fault or violation, F or V for the previous one, g or / to go to a time (2m30s, 1:02:30), space to play, and q to quit. Without a terminal, it prints one line per entry. For a damaged or truncated file, it reports the line and exits 2.',
    json: 'the entries as they appear in the file',
    args: [{ name: 'file', summary: 'a trace written by sim --trace', required: true, value: fileValue }],
    options: [
      { name: 'verify', summary: 'run the scenario again, and exit 1 unless the trace is identical' },
      { name: 'actors', summary: 'with --verify, the module that sim --actors ran', value: text('file', 'file') },
    ],
    examples: {
      'isochron replay 7.trace': 'step through a run',
      'isochron replay 7.trace --verify': 'check that this version behaves identically',
    },
  },
] as const satisfies readonly CommandSpec[];
