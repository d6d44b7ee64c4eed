/** Commands that start, stop and send events to nodes and actors. */

import { startTimeoutMsDefault } from './defaults.ts';
import { keyOption, requiredIdArgument } from './shared.ts';
import type { ArgumentSpec, CommandSpec, OptionSpec } from './spec.ts';
import { duration, text } from './values.ts';

const idsArgument = {
  name: 'ids',
  summary: 'nodes (validator-1) or actors (validator-1/election)',
  variadic: true,
  value: text('id', 'node'),
} as const satisfies ArgumentSpec;

const auditNote = 'The request is recorded in the audit log.';
const controlJsonHelp = '{id, action, done} for each id';

const waitNote =
  'With --wait, it exits 1 with the error of a node or actor that fails to start, and 5 after the timeout.';
const waitOptions = [
  { name: 'wait', summary: 'wait until each target is running' },
  {
    name: 'timeout',
    summary: `how long to wait for each target (default: ${startTimeoutMsDefault / 1_000}s); implies --wait`,
    value: duration,
  },
] as const satisfies readonly OptionSpec[];

export const controlCommands = [
  {
    name: 'send',
    summary: 'send an event to an actor',
    description: `An actor accepts only events that it declares as operable (see isochron inspect). Other events are rejected (exit 7). The command prints what the event did, such as placed → charging, a rejection by the guards, or the error of a crash. It exits 3 if the actor does not handle the event, or fails on it.\n\nIf the key has no actor yet, the command says that it has created one, and asks first on a terminal. Only a handled event creates the actor. ${auditNote}`,
    json: '{id, key?, event, done, ignored?, created?, report: {effect, from, to, reason?, error?}}; with --dry-run, {id, event, value, tags, status, changed, taken, actions}',
    args: [requiredIdArgument, { name: 'event', summary: 'the event type', required: true }],
    options: [
      keyOption,
      { name: 'data', summary: 'event payload: a JSON object, @file, or - for stdin', value: text('json|@file|-') },
      {
        name: 'dry-run',
        summary: 'preview the transition without sending the event; works for any event, but not for keyed actors',
      },
    ],
    examples: {
      'isochron send validator-2/election operator.stepDown': 'make the leader step down',
      'isochron send validator-2/election operator.stepDown --dry-run': 'preview the transition',
      'isochron send one/meter read --data \'{"kWh":2}\' --nats nats://127.0.0.1:4222':
        'send an event to an actor in your own application',
    },
  },
  {
    name: 'restart',
    summary: 'restart nodes or actors',
    description: `Stops a node or actor and starts it again. This does not count as a failure. With --all, it performs a rolling restart with the leader last, and exits 5 if a node does not resynchronize within a minute. ${waitNote} ${auditNote}`,
    json: controlJsonHelp,
    args: [idsArgument],
    options: [
      { name: 'all', summary: 'restart every node, one at a time, so that the cluster stays available' },
      ...waitOptions,
    ],
    examples: {
      'isochron restart validator-1/beacon': 'restart one actor',
      'isochron restart device-1 --wait': 'restart a node, and fail if it does not come back',
      'isochron restart --all': 'perform a rolling restart, for example after an update',
    },
  },
  {
    name: 'stop',
    summary: 'stop a node, actor, job or task, or delete a keyed actor',
    description: `A stopped node stays stopped even if the cluster is restarted. A stopped actor or nats-server starts again when its parent process does. On a terminal, stopping a whole node requires confirmation. The last nats-server cannot be stopped (exit 7), because commands need it to reach the cluster.\n\nFor a job pool, --key cancels that durable job. With --task, one running task of an actor is aborted, and fails with the code INTERRUPTED. Both exit 3 if that work has already ended.\n\nWith --key and --delete, it permanently deletes a keyed actor, and exits 4 if the key has neither state nor dead letters. Without a terminal, this requires --yes. ${auditNote}`,
    json: `${controlJsonHelp}; for a job or task, {id, key?, task?, action, done, result?, report?}; with --delete, {id, key, action, done, hadState, deadLetters}`,
    args: [idsArgument],
    options: [
      { ...keyOption, summary: 'the key of a keyed actor, or the id of a job' },
      { name: 'task', summary: 'interrupt the running task with this name or id', value: text('task') },
      { name: 'delete', summary: "with --key: delete the actor's state, history and dead letters" },
    ],
    examples: {
      'isochron stop device-1 --yes': 'stop a node without confirmation',
      'isochron stop mail --key receipt-17': 'cancel a job',
      'isochron stop order --key A-17 --task charge': 'interrupt a task that hangs',
      'isochron stop order --key A-17 --delete': 'delete one keyed actor',
    },
  },
  {
    name: 'start',
    summary: 'start a stopped node or actor',
    description: `Starts a node or actor that was stopped, or that its supervisor no longer restarts. It has no effect if the target is already running. ${waitNote} ${auditNote}`,
    json: controlJsonHelp,
    args: [idsArgument],
    options: waitOptions,
    examples: { 'isochron start device-1': 'start a stopped node' },
  },
  {
    name: 'kill',
    summary: 'kill a node or actor; its supervisor restarts it',
    description: `Sends SIGKILL to a node or process, or terminates an actor immediately, without letting it save anything. The supervisor treats this like any other failure. If a target is not running, the command kills the others and exits 3. On a terminal, killing a whole node requires confirmation. ${auditNote}`,
    json: controlJsonHelp,
    args: [idsArgument],
    examples: { 'isochron kill validator-2 --yes': 'simulate a power cut on one node' },
  },
] as const satisfies readonly CommandSpec[];
