/** Commands for monitoring and debugging a running cluster. */

import { strategies } from '../../protocol/ledger/syncStrategies.ts';
import { captureMsMax } from '../../protocol/radio/limits.ts';
import { deadLettersMax } from '../../protocol/supervisor/withoutSchemas.ts';
import { logLinesDefault } from './defaults.ts';
import {
  adminKeyOption,
  deputyOption,
  keyOption,
  monitorOption,
  optionalIdArgument,
  requiredIdArgument,
} from './shared.ts';
import { actionArgument, type CommandSpec, type SubcommandSpec } from './spec.ts';
import { choice, duration, integerInRange, text } from './values.ts';

const linesMax = 1_000_000;

const subtreeArgument = { ...optionalIdArgument, summary: 'show only this node or actor, and its children' };

const validatorArgument = { name: 'validator', summary: 'a validator (default: all validators)' } as const;

const ledgerSubcommands = [
  {
    name: 'status',
    summary: 'list the validators and their sync status',
    description:
      'Shows the latest block of each validator, how far behind it is, whether it votes, and its sync progress.',
    json: '{cluster, nodes: [{node, behind, state, height, targetHeight, votes, progress, …}]}',
    args: [validatorArgument],
    options: [{ name: 'watch', short: 'w', summary: 'refresh every second until interrupted' }],
    examples: { 'isochron ledger status': 'check that every validator has all blocks' },
  },
  {
    name: 'show',
    summary: 'print a block',
    description: 'Prints the header of a block and the entries that it changed.',
    json: 'the block',
    args: [{ name: 'height', summary: 'the block height (default: the latest block)' }],
    examples: { 'isochron ledger show 1': 'print the first block' },
  },
  {
    name: 'start',
    summary: 'sync missing blocks now',
    description:
      'Makes validators look for missing blocks now, even if they were stopped or halted. The request is recorded in the audit log.',
    json: '{node, done} for each validator',
    args: [validatorArgument],
    options: [
      { name: 'to', summary: 'sync up to this height first', value: integerInRange(1, Number.MAX_SAFE_INTEGER) },
      { name: 'strategy', summary: 'the sync strategy', value: choice(...strategies) },
      { name: 'accept-loss', summary: 'let a sole validator continue without the blocks that it has lost' },
    ],
    examples: { 'isochron ledger start validator-2 --strategy fast': 'catch up from a state snapshot' },
  },
  {
    name: 'stop',
    summary: 'pause syncing and voting',
    description:
      'Stops validators from fetching blocks and voting until you run ledger start. The request is recorded in the audit log.',
    json: '{node, done} for each validator',
    args: [validatorArgument],
    examples: { 'isochron ledger stop validator-2': 'pause one validator' },
  },
  {
    name: 'recover',
    summary: 'continue the ledger after validators were removed or got new keys',
    description:
      'Signs an authorisation for the current validators to continue a ledger that has too few of its validator keys left for a quorum, and waits until they have committed a block. Every validator must be running. If no recovery is needed, nothing changes.',
    json: '{cluster, recovered, height}',
    options: [adminKeyOption, deputyOption],
    examples: { 'isochron ledger recover': 'resume the ledger after replace' },
  },
] as const satisfies readonly SubcommandSpec[];

export const monitoringCommands = [
  {
    name: 'ps',
    summary: 'list nodes or processes (add -a to include their actors)',
    description:
      'Shows one row per node: status, restarts, election state (epoch state for a device), uptime, pid, queued messages, memory and CPU time. With --watch, the CPU column shows the current use, where 100% is one core. A node that is running but not responding has the status silent. For an application, it shows one row per process.\n\nWith --keyed, it lists stored actors with their states. In a pipe, it prints only the keys, unless you add --json.',
    json: '{cluster, units: [{id, role, activity, status, restarts, uptimeMs, pid, mailbox, lastExit, usage, …}]}; with --keyed, {actor, keys, actors: [{key, lane?, id?, value, status, abandoned?, fields, atMs}]}',
    args: [subtreeArgument],
    options: [
      { name: 'all', short: 'a', summary: 'show all processes and actors' },
      { name: 'watch', short: 'w', summary: 'refresh every second, or less often for a device on a slow link' },
      {
        name: 'keyed',
        summary: 'list the instances of this keyed actor without activating them',
        value: { kind: 'text', placeholder: 'id' },
      },
      { name: 'state', summary: 'with --keyed: show only actors in this state', value: text('state') },
      {
        name: 'status',
        summary: 'with --keyed: show only actors with this status',
        value: choice('active', 'done', 'unreadable'),
      },
      {
        name: 'abandoned',
        summary: 'with --keyed: show only actors whose task, timer or schedule has failed and is no longer retried',
      },
      {
        name: 'where',
        summary: 'with --keyed: show only actors whose `durable.index` fields match these values or operators',
        value: text('json'),
      },
      { name: 'search', summary: 'with --keyed: show only keys that contain this text', value: text('text') },
      { name: 'lane', summary: "with --keyed: show only the jobs of a pool's lane", value: text('name') },
    ],
    examples: {
      'isochron ps': 'list the nodes of the running cluster',
      'isochron ps -a --json': 'list all processes and actors as JSON',
      'isochron ps --keyed order --state paid --nats nats://127.0.0.1:4222': 'list all paid orders',
      'isochron ps --keyed order --abandoned': 'list the orders whose dead letters must be resent',
    },
  },
  {
    name: 'tree',
    summary: 'show the supervision tree of processes and actors',
    description:
      'Shows every supervisor and its children. The root, host, is the isochron up process that supervises the nodes. Standalone nodes are listed after it.',
    json: '{cluster, trees: [{id, actor, state, status, restarts, incarnation, mailbox, uptimeMs, isolation, pid, lastExit?, children}]}',
    args: [subtreeArgument],
    examples: { 'isochron tree': 'show every actor and its current state' },
  },
  {
    name: 'servers',
    summary: 'list the nats-servers and their routes',
    description:
      'Shows the version, uptime, clients and routes of each server. It needs the cluster directory with its keys. Exits 1 if a server or route is missing, and 3 if no server is running.',
    json: '{cluster, servers: [{name, url, running, version, uptimeMs, clients, routes}], problems, silence}; silence explains why clients and routes are null',
    examples: { 'isochron servers': 'check that all servers are running and connected' },
  },
  {
    name: 'top',
    summary: 'monitor processes and actors in real time',
    description:
      'Shows the leader, term, epoch, phase and clock skew of each node, followed by all processes and actors with their memory and CPU use. For an application, it shows only the processes and actors. A device on a slow link is queried less often, and the AGE column shows how old its figures are. Press a to show or hide actors, and q or Ctrl-C to quit. Without a terminal it prints once.',
    json: '{cluster, nodes, units}, with rows as in ps',
    examples: { 'isochron top': 'watch the cluster' },
  },
  {
    name: 'viz',
    summary: 'open the web UI for a cluster, application or synced folder',
    description:
      'Prints the URL of the web UI. A cluster started with isochron up already serves a read-only one. Otherwise, and always with --operator, this command serves it until you press Ctrl-C. The URL contains a token, which works until the process that serves it exits.\n\nWithout a cluster, the UI shows the applications that were started with ISOCHRON_INSPECT=1 or that report to it, or, with --nats, the applications connected to that server. Given a JavaScript or TypeScript module, it runs the exported machine and lets you send events. Given synced folders, it shows their progress, conflicts and old versions.',
    json: '{console}',
    args: [
      {
        name: 'file',
        summary: 'a module that exports an XState 5 machine, or synced folders',
        value: text('file', 'file'),
        variadic: true,
      },
    ],
    options: [
      { name: 'name', summary: 'the machine to run, if the module exports several', value: text('name') },
      { name: 'input', summary: "the machine's input, as JSON", value: text('json') },
      {
        name: 'operator',
        summary: 'allow changes to actors, conflicts and files (default: read-only)',
      },
      { name: 'port', summary: 'serve a separate web UI on this port of 127.0.0.1', value: integerInRange(0, 65_535) },
    ],
    examples: {
      'isochron viz': 'print the URL of the web UI',
      'isochron viz --operator --dir lab': 'open lab/ with operator rights',
      'isochron viz machine.mjs': 'run a machine interactively',
      'isochron viz --operator ~/work': 'resolve conflicts in the browser',
    },
    runsUntilSignal: true,
  },
  {
    name: 'status',
    summary: 'show the health of a cluster, application, node or actor',
    description:
      'Shows the status of each component, and the cause and fix of each problem. Exits 0 if the target is active, 3 if it is not, and 4 if it does not exist.\n\nA node or actor is active while it is running and responding. The cluster is active while at least one node is synchronized with a leader. It is healthy when all nodes agree and are ready, and no component has a problem.\n\nAn actor that keeps crashing, is blocked, is down or has lost data counts as a problem. Recent restarts and stored dead letters are warnings. An application has no member list, so a process that has crashed or is frozen is simply not listed. To monitor a particular process, pass its name.\n\nIn a node directory, the command shows the cluster as that node sees it. It also looks for unresponsive nodes on the other servers, to distinguish a network partition from a machine that is down.',
    json: '{cluster, health, active, head, term, leadsMs, epoch, nodes, answering, synchronized, versions, problems, components, storage, healthUrl, …} for the cluster; {programs, problems, warnings, actors, storage} for applications; {id, active, problems, warnings, …}, as in ps, for a node or actor',
    args: [optionalIdArgument],
    options: [{ name: 'check', summary: 'exit 3 if there is any problem' }, monitorOption],
    examples: {
      'isochron status': 'show the leader, epoch and health',
      'isochron status --check || send-alert': 'alert from a cron job',
      'isochron status device-1 && echo up': 'test one node in a script',
    },
  },
  {
    name: 'inspect',
    summary: 'show the details of a node or actor',
    description:
      "For an actor, it shows the status, restarts, last exit, state, tags, context and accepted events, and outlines the statechart with the active states marked. With --key, it also shows the actor's history if one is recorded. For a node, it shows the process and its actors.",
    json: '{unit, snapshot, definition, history} for an actor; {unit, tree} for a node',
    args: [requiredIdArgument],
    options: [keyOption],
    examples: { 'isochron inspect validator-1/election': 'show the current state of an election' },
  },
  {
    name: 'explain',
    summary: 'show what would happen if a node or actor crashed now',
    description:
      'Asks the supervisor which children it would restart or stop after a failure, and how many restarts remain before it escalates. Nothing is changed.',
    json: '{id, restarts, stops, escalates, remaining, text} for each id',
    args: [{ ...requiredIdArgument, name: 'ids', variadic: true }],
    examples: {
      'isochron explain validator-1/epoch': 'see which actors restart together with the epoch actor',
      'isochron explain validator-1 --json': 'see what happens if a whole node crashes',
    },
  },
  {
    name: 'dead-letters',
    summary: 'list, resend or discard undelivered and failed events',
    description:
      'Lists the unresolved dead letters in time order, with their receiver, reason and event.\n\nFailed events of keyed actors and singletons, and failed jobs that have an id, are stored in full under a number, until you use --resend or --discard. Of the others, each node retains the most recent in memory. A resent event is removed once it is handled. If it fails or is refused, for example by its guards, it stays stored and the command exits 1. The command prints what each event did. A task or job counts as handled once it has started again; the command waits up to two seconds for its result, and exits 1 if it fails again.',
    json: '{cluster, total, dropped, letters: [{node, atMs, to, key?, incarnation, event, reason, stack?}], unresolved: [{node, atMs, to, key?, number?, event, reason, error?, stack?}]}, where total, dropped and letters describe all failures since the nodes started; with --kept, {total, letters: [{number, atMs, key, lane?, id?, event, cut?, reason, error?}]}; with --resend, {handled, left, letters: [{number, outcome, report?, rerun?}]}',
    args: [optionalIdArgument],
    options: [
      {
        name: 'limit',
        short: 'n',
        summary: 'maximum number of dead letters per node and per durable child',
        value: integerInRange(1, deadLettersMax),
        default: '20',
      },
      { name: 'kept', summary: 'list only the stored dead letters, oldest first' },
      { ...keyOption, summary: 'filter by actor key or job id' },
      { name: 'lane', summary: "filter by a pool's lane", value: text('name') },
      {
        name: 'resend',
        summary: 'resend a stored dead letter by number, or all of them',
        value: text('number|all'),
      },
      {
        name: 'data',
        summary: 'with --resend: fields to change, as a JSON object, @file, or - for stdin',
        value: text('json|@file|-'),
      },
      {
        name: 'discard',
        summary: 'delete a stored dead letter by number, or all of them',
        value: text('number|all'),
      },
    ],
    examples: {
      'isochron dead-letters': 'list the unresolved dead letters in the cluster',
      'isochron dead-letters validator-1/election -n 100 --json': "list one actor's dead letters as JSON",
      'isochron dead-letters order --kept --nats nats://127.0.0.1:4222': 'list failed events of the keyed actor order',
      'isochron dead-letters order --resend 17 --data \'{"amount":5}\' --nats nats://127.0.0.1:4222':
        'correct an event and resend it',
      'isochron dead-letters hook --lane acme --resend all': "resend one tenant's failed jobs",
    },
  },
  {
    name: 'epoch',
    summary: "show each node's epoch and whether the nodes agree",
    description:
      'Shows the epoch, phase, synchronization, leader, term, configuration version and clock offset of every node. Clock skew from the leader is shown only for nodes on this machine. Exits 0 if any node responds.',
    json: '{cluster, agree, epoch, head, term, nodes: [{node, role, epoch, …, phase, skewMs} or {node, role, error}], problems}; with --config, the current feature configuration',
    options: [
      { name: 'config', summary: 'print the feature configuration instead' },
      { name: 'check', summary: 'exit 3 unless all nodes agree' },
    ],
    examples: {
      'isochron epoch': 'compare the epochs of all nodes',
      'isochron epoch --check && echo agreed': 'test for agreement in a script',
      'isochron epoch --config --json': 'print the feature configuration as JSON',
    },
  },
  {
    name: 'logs',
    summary: 'show node logs, merged by time',
    description:
      'Reads <dir>/logs, including rotated files, even if the cluster is not running. If there are no log files, it fetches the last 1,000 lines from each node. The lines of an actor include the reports of its supervisor. An unknown name exits 4. Times are local. With -f, it follows the logs until it is interrupted or the cluster directory is removed.',
    json: 'the raw log lines',
    args: [
      {
        name: 'ids',
        summary: 'nodes (validator-1) or actors (validator-1/election); defaults to all',
        variadic: true,
        value: text('id', 'node'),
      },
    ],
    options: [
      { name: 'follow', short: 'f', summary: 'follow new lines' },
      {
        name: 'since',
        summary: 'show only lines since this time, such as 5m, 07:30 or 2026-03-01T07:30Z',
        value: text('time'),
      },
      {
        name: 'lines',
        short: 'n',
        summary: `number of lines to show (default: ${logLinesDefault}, or all with --since)`,
        value: integerInRange(0, linesMax),
      },
      {
        name: 'level',
        summary: 'minimum log level',
        value: choice('debug', 'info', 'warn', 'error'),
        default: 'debug',
      },
    ],
    examples: {
      'isochron logs -f': 'follow all logs',
      'isochron logs validator-1 --since 5m --level warn': 'show recent warnings and errors from one node',
    },
  },
  {
    name: 'tail',
    summary: 'stream broadcasts or actor events',
    description:
      'Without a subject, it decodes and prints all binary broadcasts of a cluster, such as beacons and heartbeats, or the actor events of an application. A subject such as beacon.beacon, election or say.validator-1.> filters the broadcasts. The subject event shows the JSON events, such as leader changes and actor exits. The subject live.<node>[.<actor>] shows actor events and the resulting states. Messages addressed to a single node (tell, ask) cannot be shown (exit 7).',
    json: '{atMs, mode, from, topic, format, message} for each broadcast, or the inspection envelope for live subjects',
    args: [{ name: 'subject', summary: 'the subject to subscribe to (default: all broadcasts)' }],
    options: [
      {
        name: 'count',
        short: 'n',
        summary: 'exit after this many messages',
        value: integerInRange(1, linesMax),
      },
    ],
    examples: {
      'isochron tail': 'stream all broadcasts',
      'isochron tail event': 'follow epochs, leader changes and restarts',
      'isochron tail beacon -n 1 --json': 'print the next beacon as JSON',
      'isochron tail live.validator-1.election': 'follow an election step by step',
    },
  },
  {
    name: 'export',
    summary: 'export a statechart as SVG, Mermaid or JSON',
    description:
      'Draws an XState 5 machine exported by a file, a built-in statechart (docs/machines.md), or a running actor with its active states marked. The file is imported, so its code runs, and anything it prints goes to stderr. A TypeScript file is loaded with the tsx package of its project. If a chart has more than 500 states and transitions in total, its transitions are listed as text instead of drawn.',
    json: '{name, definition, value?}',
    args: [
      {
        name: 'what',
        summary: 'a file (machine.mjs), a statechart (election) or a running actor (validator-1/election)',
        required: true,
        value: text('what', 'file'),
      },
    ],
    options: [
      { name: 'svg', summary: 'an SVG drawing (default)' },
      { name: 'mermaid', summary: 'a Mermaid state diagram' },
      { name: 'theme', summary: 'colour theme of the drawing', value: choice('light', 'dark'), default: 'light' },
      {
        name: 'name',
        summary: 'machine id or export name, if the file exports several machines',
        value: text('name'),
      },
      {
        name: 'output',
        short: 'o',
        summary: 'write to this file (default: stdout)',
        value: text('file', 'file'),
      },
    ],
    examples: {
      'isochron export machine.mjs -o machine.svg': 'draw your own machine',
      'isochron export election --mermaid': 'print a built-in statechart as Mermaid',
      'isochron export validator-1/election --theme dark': 'draw a running actor with its active states',
    },
  },
  {
    name: 'hardware',
    summary: "show each node's radio and its reception quality",
    description:
      'Shows the source, state, frame count, frame rate, SNR, entropy and any fault of each radio. Exits 3 if no node has a working radio. docs/hardware-reference.md explains each fault and how to fix it.',
    json: '{cluster, nodes: [{node, …} or {node, error}]}, with the fields of hardware.status or hardware.capture',
    args: [{ name: 'id', summary: 'a node (device-1)', value: text('id', 'node') }],
    options: [
      {
        name: 'listen',
        summary: `how long to measure; counts only new frames (at most ${captureMsMax / 1_000}s)`,
        value: duration,
      },
    ],
    examples: {
      'isochron hardware': 'show all radios',
      'isochron hardware device-1 --listen 5s': 'measure one radio for five seconds',
    },
  },
  {
    name: 'ledger',
    summary: 'inspect the ledger and control block sync',
    description: 'The ledger is the chain of blocks in which the validators record their decisions.',
    subcommands: ledgerSubcommands,
    args: [
      actionArgument(ledgerSubcommands),
      { name: 'operand', summary: 'a block height or validator', value: text('operand', 'node') },
    ],
    examples: { 'isochron ledger status': 'check that every validator has all blocks' },
  },
] as const satisfies readonly CommandSpec[];
