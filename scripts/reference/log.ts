/** Generates docs/log.md. A test checks that the code logs every event listed here. */

/** Space-separated event names, and their description. */
type EventDescriptions = readonly (readonly [actions: string, meaning: string])[];

export const logActions: Readonly<Record<string, EventDescriptions>> = {
  Time: [
    ['head_won', 'This validator became the leader for `term`.'],
    ['epoch_began', "A new epoch began, triggered by a beacon or by the node's own clock."],
    [
      'beacons_lost beacons_back',
      'The node stopped receiving beacons and entered holdover, or is receiving beacons from `head` again.',
    ],
    ['counting_alone', 'The node has been in holdover for `epochs` epochs, out of a maximum of `allowed`.'],
    ['resync_forced', '[Holdover](time.md#holdover) expired, so the node discarded its keys and is resynchronising.'],
    [
      'epoch_ahead',
      'This validator is `epochs` epochs [ahead of the leader](time.md#clock-drift), and takes over to move the cluster forward.',
    ],
    [
      'epoch_too_far_ahead',
      'This validator is `epochs` epochs ahead of the leader, which is [too far](time.md#clock-drift) to move the cluster forward.',
    ],
    [
      'cluster_time_stepped',
      'The leader [moved the cluster time forward](time.md#after-a-power-cut) to `to`, because the clocks of the `witnesses` showed that it was behind.',
    ],
    [
      'unfit_to_lead fit_to_lead',
      "This validator [cannot do a leader's job](time.md#faulty-leaders) for the given `reason`, or can do it again.",
    ],
    ['server_left', 'The node left `server` for the given `reason`, and [tries another](time.md#broken-links).'],
    [
      'application_not_loaded',
      'The [`actors` module](node-actors.md#add-a-module) is broken, so the node runs without it and is not ready.',
    ],
    ['leader_stepped_down', 'This leader had a fault and stepped down, because `successor` can do the job.'],
    ['split_brain', 'Two leaders discovered each other, and the one with the older term stepped down.'],
    [
      'clock_behind',
      "The [system clock](time.md#devices-without-a-real-time-clock) is earlier than the start date of the server's certificate.",
    ],
  ],
  'Members, keys and tokens': [
    ['membership_refused', 'The membership failed verification, so this node trusts no other node.'],
    [
      'message_refused token_refused',
      'A message or token was rejected. The first rejection in a burst is logged with its `reason`, and the rest as a count.',
    ],
    [
      'token_issued',
      'This validator issued a token. The fields are `matId`, `device`, `epoch`, `issuers` and the requester, `to`.',
    ],
    ['grant_signed', 'This validator co-signed a token without proof of the keys, at the request of `from`.'],
    ['signer_left_out', '`signer` was excluded because its signature share was missing or invalid.'],
    [
      'fleet_learned',
      'This validator fetched missing or newer keys for `devices` enrolled devices from the validator `from`.',
    ],
    [
      'fleet_too_large',
      'Deriving keys for `devices` devices takes too long. Reduce the fleet to `devicesMax`, or use epochs of at least `epochDurationMsMin`.',
    ],
    [
      'audit',
      'A control command was received. The fields are `verb`, `id`, `from` and the self-reported user name, `by`.',
    ],
  ],
  'Actors and processes': [
    [
      'unit_exited actor_crashed',
      "A supervised child exited or crashed. The entry gives the reason and the supervisor's response.",
    ],
    ['loop_busy', 'The event loop was blocked for `lateMs`, while `actor` was handling `event` in `state`.'],
    ['loop_hung', 'The event loop was blocked for `heldMs`, so the process was terminated.'],
    ['watchdog_failed', 'The watchdog thread exited, or cannot reach NATS to send heartbeats during a slow handler.'],
    ['process_silent', '`isochron up` killed a node or NATS server that had been unresponsive for 10 seconds.'],
    ['singleton_taken singleton_lost', 'This process started or stopped running a [singleton](singletons.md).'],
    [
      'ownership_changed',
      'This process acquired, released, lost, paused or resumed a shard or a lease. The `change` field says which.',
    ],
    [
      'too_few_shards shard_count_differs',
      'A definition has more processes than [shards](nats.md#sharding), or its `shards` option differs from the stored count.',
    ],
    [
      'server_clocks_differ',
      'The clocks of two NATS servers differ by `differenceMs`. [Synchronise them](nats.md#production-servers).',
    ],
    [
      'storage_failed storage_recovered',
      'A background storage operation, named in `operation`, started failing or is working again.',
    ],
    [
      'storage_lost',
      'The `stream` was [deleted or rolled back](guarantees.md#lost-storage), so its actors refuse events.',
    ],
    [
      'quorum_lost quorum_regained',
      'This process disconnected from a `server` that [cannot reach a quorum](guarantees.md#partitions-between-nats-servers), or can commit again.',
    ],
    ['event_hung event_given_up', 'A [poison message](guarantees.md#poison-messages) became a dead letter.'],
    ['events_dropped', 'A shutdown ended while `count` events to keyed actors were still unacknowledged.'],
    [
      'events_waiting',
      'Events have been [waiting](guarantees.md#waiting-events) for 10 seconds, for the given `reason`.',
    ],
    [
      'singleton_state_ambiguous',
      'A singleton started afresh, because its store has states from several other system `names`.',
    ],
    ['events_missed', 'A listener of `ref.on` fell behind, and missed `count` emitted events.'],
    [
      'task_interrupted',
      'A keyed actor or singleton had to stop or move before its task finished. Increase `shutdown`.',
    ],
    [
      'http_request_failed',
      '`httpHandler` responded with 500 or 503. `error` gives the cause, which the caller does not see.',
    ],
    ['change_not_published', 'The new state of a keyed actor could not be published on its NATS subject.'],
    ['runs_here_ignored', '`runsHere: false` has no effect, because the system is not connected to NATS.'],
    [
      'under_replicated',
      "A JetStream stream has fewer `replicas` than intended. `reason` contains the server's explanation.",
    ],
    [
      'server_outdated',
      'This version of nats-server can lose data. `risk` describes how, and `needs` gives the version to upgrade to.',
    ],
    ['state_mismatch', 'An actor resumed, although part of its stored state may not match its machine.'],
    ['state_recoverable', 'A stored state was set aside, and `durable.recover` can restore it.'],
    ['state_recovered', 'The actor continues from a state that was set aside, or that `recover` chose.'],
    ['child_not_stored', 'The state was stored without the progress of `child`. `why` gives the reason.'],
    ['work_abandoned', 'The interrupted task `child` could not be restarted, and became a dead letter.'],
    ['output_not_stored', 'An actor finished, but its output could not be stored. `why` gives the reason.'],
    ['workflow_repeats', 'A durable actor finished and is starting over, because no restart policy was set.'],
    ['restore_failed', "An actor's stored state could not be restored. `why` gives the reason."],
  ],
  Storage: [
    ['folder_not_synced', "The folder in this validator's configuration could not be opened, so it is not synced."],
    ['store_failed store_recovered', 'Writes to the store are failing, or are succeeding again.'],
    [
      'waiting_for_store_lock',
      'Another process, such as `isochron doctor`, has `file` open. The node exits if that lasts longer than `timeoutMs`.',
    ],
    [
      'store_begun_anew',
      '`file` is missing although the node has run before. The node is recovering its state from the others.',
    ],
  ],
  Network: [
    ['bus_away', 'The node cannot reach a NATS server and is retrying. `reason` gives the cause.'],
    ['not_heard', 'The node is connected, but its messages are not reaching the others, so it is reconnecting.'],
    ['servers_found', 'The node could not reach any known server, and discovered new addresses.'],
    [
      'nats_server_missing nats_server_started',
      "This validator's NATS server failed to start (see `reason`), or is now running.",
    ],
    [
      'jetstream_server_added jetstream_server_removed',
      'A server joined JetStream, or the server of a [removed validator](membership.md#remove-a-validator) was dropped from it.',
    ],
    [
      'jetstream_change_slow',
      'Adding or removing a JetStream server has taken more than two minutes and is still in progress. Keep the servers in `leaving` running, and check the others with `isochron servers`.',
    ],
    [
      'jetstream_stand_in_started',
      'This validator runs an empty server in place of the lost `server`, so that JetStream can [take in its replacement](replace-node.md#lost-streams-with-two-validators).',
    ],
    [
      'jetstream_stream_lost',
      'The only replica of `stream` was on the old disk of a replaced validator, so the stream was deleted. Run `isochron status`.',
    ],
    ['jetstream_servers_unknown', "JetStream's server list could not be read. The request will be retried."],
    [
      'air_open air_away',
      'The node is listening for [UDP beacons](time.md#beacons-over-udp) on the listed addresses, or has no usable address yet.',
    ],
    ['health_served', 'The node is serving `/livez`, `/readyz` and `/metrics` at the given address.'],
    [
      'service_served service_unavailable',
      'The node is serving the [local HTTP API](client.md#the-local-http-api) at the given address, or failed to start it.',
    ],
  ],
};

const refusals: Readonly<Record<string, string>> = {
  'Invalid format': '`not_a_radio_message`, `wrong_type`, `malformed`, or `wire_…` for a decoding error',
  'Untrusted sender':
    '`bad_signature`, `no_membership`, `not_a_member`, `wrong_sender`, `not_a_validator`, `wrong_rank`',
  'Outdated or implausible time':
    '`replayed`, `stale_term`, `implausible_term`, `not_fresh`, `too_late`, `implausible_epoch`, `wrong_epoch_start`',
  'Invalid content': '`wrong_delta_t`, `wrong_nonce`, `replayed_nonce`',
  'Unexpected message':
    '`unasked`: a reply without a matching request. `too_many_nonces`: too many requests in one epoch. `weaker`: an election reply from a lower-priority validator. `not_synchronized`: this node does not know the time yet. `time_used`: a leader whose time this validator has already used.',
  'Internal error':
    '`receiver_failed`: a bug in the receiver. The `error` field has the details at the debug log level.',
};

const section = ([title, eventDescriptions]: readonly [string, EventDescriptions]): readonly string[] => [
  `## ${title}`,
  '',
  '| Event | Meaning |',
  '|---|---|',
  ...eventDescriptions.map(([actions, description]) => `| \`${actions.replaceAll(' ', '`, `')}\` | ${description} |`),
  '',
];

export const logPage = (): string =>
  [
    '# Log events',
    '',
    'Generated by `npm run docs`. Each log line is a JSON object whose `action` field identifies the event. This page lists the most important events. Keys, passwords, tokens and credentials in URLs are replaced with `[redacted]`.',
    '',
    ...Object.entries(logActions).flatMap(section),
    '<a id="reasons-for-which-messages-are-refused"></a>\n\n## Message rejection reasons',
    '',
    'These values appear in the `reason` field of `message_refused`, and in the `reason` label of `isochron_messages_refused_total`.',
    '',
    '| Problem | Reasons |',
    '|---|---|',
    ...Object.entries(refusals).map(([problem, reasons]) => `| ${problem} | ${reasons} |`),
    '',
  ].join('\n');
