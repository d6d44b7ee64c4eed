/** The log events of the actor runtime. */
import { atLevels, debug, error, info, warn } from '../../../world/logEvent.ts';

const reportedAsExit = '`unit_exited` reports the same failure';

export const actorEvents = {
  unit_exited: atLevels('info', 'warn')('<unit> failed: <reason> (next: <next>)', {
    fields: ['stack'],
    help: "A normal exit is logged as `info`. `next` is the supervisor's response.",
  }),
  actor_crashed: error('<unit|actor> crashed: <error>', {
    fields: ['code', 'stack', 'state', 'event', 'unhandled'],
    quiet: reportedAsExit,
  }),
  program_crashed: error('<unit> crashed: <reason>', { fields: ['stack'], quiet: reportedAsExit }),
  late_error: warn('<unit|actor> threw an error after it had exited: <error|reason>', { fields: ['code', 'stack'] }),
  release_failed: warn('a cleanup function of <actor> failed: <error>'),
  observer_failed: warn('an observer of <unit|actor> failed: <error>'),
  callback_failed: error('your callback <callback> failed: <error>', { fields: ['actor', 'key'] }),
  event_refused: warn("<actor> refused the event <event>, which does not match its 'accepts' schema: <error>"),
  event_unsendable: warn('an event[ <event>] could not be sent to <unit>: <error>'),
  event_unhandled: debug('<actor> has no transition for the event <event> in the state <state>'),
  state_entered: debug('<actor> moved from the state <from> to <to>'),
  message_refused: warn('a message[ on <topic>][ from <from|region>] was rejected: <reason|code>', {
    fields: ['sequence'],
    help: 'See the [rejection reasons](#message-rejection-reasons).',
  }),
  receiver_failed: warn('the receiver of <actor> for <topic> threw an error, so the message was dropped: <error>', {
    fields: ['from', 'reason'],
  }),
  worker_replaced: warn('the pool worker <unit> exited and is being replaced: <reason>', { fields: ['stack'] }),
  job_retrying: warn(
    "attempt <attempt> of the durable job '<key>' of <unit> failed, and the next is due in <delayMs> ms: <error>",
  ),
  job_failed: warn("the durable job '<key>' of <unit> failed, and is now a dead letter: <error>", {
    fields: ['stack'],
  }),
  unit_hung: error('<unit> blocked its thread or process for <heldMs> ms[ on the event <event>], and is being killed', {
    fields: ['actor', 'state'],
  }),
  unit_not_killed: error('<unit> is still running <waitedMs> ms after it was killed'),
  heap_limit_overridden: warn('the heapMb of <unit> has no effect, because Node.js runs with <option>', {
    repeats: true,
    help: 'See [Limit the heap](isolation.md#limit-the-heap).',
  }),
  code_changed: warn(
    '<file>, which <unit> loads, has changed. Until the application is restarted, restarted actors run the new code, and a pool adds no workers while old ones are running',
    {
      repeats: true,
      help: 'See [Changed files](isolation.md#changed-files).',
    },
  ),
  process_reaped: warn('the process <pid> was killed, because <unit> started it and has exited'),
  metric_refused: warn('the metric <metric> of <unit> was dropped: <error>', { repeats: true }),
  bus_order_failed: warn("the bus operation '<order>' of <unit> failed: <error>", { fields: ['code'] }),
  step_not_shown: warn('a transition of <unit> could not be sent to its viewers: <error>', { repeats: true }),
  actor_not_shown: debug('the state of the restarted actor <unit> could not be sent to its viewers: <error>'),
  http_request_failed: error('an HTTP request to a keyed actor failed: <error>', {
    help: '`httpHandler` responded with 500 or 503, and the caller does not see this cause.',
  }),
  audit: info('the control command <verb> was received[ from <from>]', {
    fields: ['id', 'key', 'lane', 'by', 'about', 'did', 'admin'],
    help: '`by` is the user name that the caller reported.',
  }),
};

const poisonHelp = 'See [poison messages](failed-work.md#poison-messages).';
const shardingHelp = 'See [sharding](nats.md#sharding).';

export const durableActorEvents = {
  restore_failed: warn(
    '<actor|unit> is starting from its initial state, because its saved state could not be used: <why>',
    { fields: ['key'] },
  ),
  state_waits: error(
    "<unit> is keeping its saved state and waiting for a process that can read it: <why>. To discard unreadable states, except those written by a later version, set durable: { unreadable: 'restart' }",
  ),
  state_mismatch: warn('<actor> resumes, but its stored state may not match its machine: <why>'),
  state_read_unmigrated: warn(
    'a read of <unit> returned a stored state that this version cannot run, so its context may have the format of another version: <why>. This is logged once for each definition',
  ),
  state_recoverable: warn(
    '<actor> has a second saved state, which was set aside and can be restored again. To choose which state to resume from, use durable: { recover: (setAside, current) => … }',
    { fields: ['key'] },
  ),
  state_recovered: info("<actor> continues from a state that was set aside, or that 'recover' chose"),
  state_resumed: warn(
    '<actor> resumes from the state that version <version> saved earlier. The state that an older version has written since was set aside as <key>',
  ),
  deployment_progress: info('<unit> is applying the deployment to its idle actors: <progress>'),
  deployment_applied: info('<unit> has applied the deployment: it read <read> stored actors, and updated <updated>'),
  deployment_incomplete: warn(
    '<unit> could not apply the deployment to <count> stored actors. Run isochron check to list them',
  ),
  actor_not_stored: warn('the state of <unit> could not be stored: <reason>', { repeats: true }),
  child_not_stored: warn(
    "could not persist the input of <actor>'s child '<child>', which will be computed again if the child restarts: <why>",
  ),
  output_not_stored: error('<unit|actor> has finished, but its result could not be stored: <why>'),
  progress_not_stored: warn('a progress report of the job <unit> could not be stored: <why>'),
  letters_not_kept: warn('<count> dead letters of <actor> could not be stored: <error>'),
  dead_letters_evicted: warn(
    'the dead-letter queue of <actor> is full, and is discarding ignored events and events whose callers were told of the failure',
    { fields: ['reason'], help: 'Resend or remove the [dead letters](failed-work.md#resend-a-dead-letter).' },
  ),
  job_unconfirmed: warn('the durable job <unit> may not have been stored, and no caller is waiting for it: <reason>', {
    help: 'Submit it again with the same id, which is safe even if it was stored.',
  }),
  retries_ended: warn(
    "<actor> has abandoned its task or timer '<work>' after attempt <attempts>, and recorded a dead letter",
  ),
  schedule_ignored: info("<actor> ignored the scheduled event '<event>', which its state[ '<state>'] does not handle"),
  work_abandoned: error(
    "<actor> did not restart its interrupted child '<child>', which is not listed in restore.idempotent, or whose logic or input was not stored. The actor stays in its current state, and a dead letter was recorded",
  ),
  task_interrupted: warn(
    '<unit> had to stop before its task or job finished. Pass a longer withinMs to system.stop(), or raise the shutdown option of its keyed(), singleton() or jobs()',
    { fields: ['reason'] },
  ),
  move_postponed: warn('<unit> keeps its shard <shard> for now, and will try again to move it to another process', {
    fields: ['reason'],
  }),
  held_task_timed_out: warn(
    'The state of <unit> timed out before its task <work> could start, because the actor was being stopped or moved. Give that state a longer timeout',
  ),
  event_given_up: error('<unit> will not receive the event <event> again, because its process died while handling it', {
    fields: ['reason'],
    help: poisonHelp,
  }),
  event_hung: error('<unit> hung on the event <event>, which is now a dead letter', {
    fields: ['reason'],
    help: poisonHelp,
  }),
  events_dropped: warn(
    '<unit> stopped with <count> unacknowledged events, which may be lost. Await each send, or give the child a longer shutdown time',
  ),
  long_queue: warn(
    'an event for <unit> waited more than 10 s behind other events, because <reason>. Set it to refuse excess events at once',
  ),
  outbox_event_ignored: warn(
    'an outbox event for <unit> became a dead letter, because this version of its machine does not know the type <event>',
    {
      help: 'Resend it once every process handles the event, and [deploy handlers first](changes.md#deploy-a-new-version).',
    },
  ),
  event_not_stored: warn('the event <event> is too large or is not plain data, so <result>'),
  events_waiting: warn('<unit> is keeping events that cannot be delivered yet: <reason>', {
    help: 'The events have been [waiting](failed-work.md#waiting-events) for 10 seconds.',
  }),
  events_missed: warn(
    'a listener of <unit> fell behind and missed <count> emitted events. To process every event, send it to a durable actor instead',
    { fields: ['reason'] },
  ),
  change_not_published: warn('the new state of <actor> <key> could not be published on its NATS subject: <error>'),
  actor_moved: debug('<unit> is moving to another process: <reason>'),
  ownership_changed: atLevels('info', 'warn')('<unit>: this process has <change> the shard or lease <partition>', {
    quiet: 'takeovers are routine, and senders retry their events',
    help: '`change` is `acquired`, `released`, `resumed`, `paused` or `lost`. The last two are warnings.',
  }),
  singleton_taken: info('this process now runs the singleton <unit>'),
  singleton_lost: warn('this process no longer runs the singleton <unit>'),
  too_few_shards: warn(
    '<unit>: <processes> processes share <shards> shards, so some of them run no actors. Raise the count with: isochron migrate --shards',
    { help: shardingHelp },
  ),
  shard_count_differs: warn(
    '<unit>: the option shards has no effect, because the stored data has <stored> shards. Change it with: isochron migrate --shards <configured>',
    { help: shardingHelp },
  ),
  runs_here_ignored: warn(
    '<unit> runs its actors in this process despite runsHere: false, because no other process can reach them without the nats option',
  ),
};
