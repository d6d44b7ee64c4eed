/** The log events of storage, processes and the network. */
import { atLevels, error, info, warn } from '../../../world/logEvent.ts';

export const storageEvents = {
  store_failed: error('[the state of <actor> could not be stored: ]<error>', { fields: ['code'] }),
  store_recovered: info('writes to the store[ <file>] are succeeding again'),
  store_entry_damaged: error('the stored entry <key> is damaged: <reason>', { repeats: true }),
  waiting_for_store_lock: info(
    'another process has <file> open; the node exits if that lasts more than <timeoutMs> ms',
  ),
  crash_record_failed: warn('<file> cannot be read or written, so crashes of this process may be miscounted: <reason>'),
  store_begun_anew: warn('<file> is missing although the node has run before, so it is recovering from the others'),
  storage_failed: warn("<unit>: the storage operation '<operation>' failed and will be retried: <error>"),
  storage_recovered: info("<unit>: the storage operation '<operation>' is working again"),
  storage_lost: error('<unit> refuses the events of the affected actors: <error>', {
    fields: ['stream'],
    help: 'A stream was [deleted or rolled back](disasters.md#lost-storage).',
  }),
  quorum_lost: warn(
    'JetStream cannot commit through the NATS server <server>, which may be cut off from its cluster. Trying the other servers',
    { help: 'See [partitions between NATS servers](failures.md#partitions-between-nats-servers).' },
  ),
  quorum_regained: info('JetStream can commit again through the NATS server <server>'),
  under_replicated: warn(
    'JetStream stores some data on only <replicas> of its servers: <reason>. Replicas are added as soon as the servers allow it. To accept the count, use createSystem({ nats: { replicas: <replicas> } })',
  ),
  server_outdated: warn('on nats-server <version>, <risk>; upgrade the server to version <needs> or later'),
  owner_unreachable: warn(
    '<unit>: a process that runs some of these actors reaches JetStream, but not this process, so events for them wait while this process tries other servers. Check the routes between the NATS servers',
    { help: 'See [a failed route](failures.md#a-failed-route).' },
  ),
  server_clocks_differ: warn(
    "<unit>: the clocks of the NATS servers differ by <differenceMs> ms, so timers move when a stream changes its leader. Synchronise the servers' clocks",
    { help: 'See [production servers](nats.md#production-servers).' },
  ),
  jetstream_server_added: info('the server <server> joined JetStream'),
  jetstream_server_removed: info('the server <server> of a removed validator was dropped from JetStream'),
  jetstream_change_slow: warn(
    'a change of the JetStream servers has taken more than two minutes, because <reason>. Keep these servers running: <leaving>',
    { help: 'Check the other servers with `isochron servers`.' },
  ),
  jetstream_quorum_lowered: warn(
    "JetStream's quorum was lowered to <quorum>, so that it can drop the servers of removed or replaced validators",
  ),
  jetstream_stand_in_started: warn('this validator runs an empty server in place of the lost server <server>', {
    help: 'That lets JetStream [take in the replacement](disasters.md#jetstream-quorum).',
  }),
  jetstream_stream_lost: error(
    'the stream <stream> was deleted, because its only replica was on the old disk of a replaced validator. Run: isochron status',
  ),
  jetstream_servers_unknown: warn("JetStream's server list could not be read, and will be requested again: <reason>"),
};

const blockedAt = ['actor', 'state', 'event'] as const;

export const processEvents = {
  starting: info('the process <pid> is starting for the cluster <cluster>', { fields: ['role', 'nats'] }),
  started: info('the node or cluster has started', { fields: ['name', 'nodes'] }),
  ready: info('all nodes agree on an epoch', { fields: ['epoch', 'head', 'term', 'health'] }),
  stopping: info('the cluster is stopping: <reason>'),
  ended: info('the cluster has stopped: <reason>'),
  crashed: error('the node crashed: <reason>', { fields: ['stack'] }),
  gave_up: error('the node is exiting, because its root supervisor has terminated: <reason>'),
  stray_error: error('an uncaught error occurred outside any actor: <reason>', { fields: ['stack'] }),
  stderr: error('a node wrote to standard error: <line>'),
  application_not_loaded: error('the node runs without its actors module, and is not ready: <reason>', {
    help: 'See [adding a module](node-actors.md#add-a-module).',
  }),
  node_joined: info('the new member <name> was started on this machine'),
  node_not_started: error('the new member <name> could not be started: <reason>', { fields: ['code'] }),
  record_not_written: warn('other commands may not find this cluster, because its record was not written: <reason>'),
  page_unavailable: warn('the web UI could not be started: <reason>'),
  loop_busy: warn('the event loop was blocked for <lateMs> ms[ while <actor> was handling <event>]', {
    fields: ['reason', ...blockedAt],
    quiet: 'nothing has failed, and a busy machine causes it too',
  }),
  loop_hung: error('the event loop was blocked for <heldMs> ms, so the process was terminated', { fields: blockedAt }),
  process_silent: error('a node or NATS server was killed, because it had been unresponsive for <heldMs> ms', {
    fields: blockedAt,
  }),
  watchdog_failed: error(
    'the watchdog of <unit> is not working, so a hang may go unnoticed and a slow event may run twice: <error>',
  ),
};

export const networkEvents = {
  bus_connected: info('connected to the NATS server <server>'),
  bus_away: warn('the NATS server is unreachable; the application resumes when it reconnects[: <reason>]'),
  bus_closed: info('the connection to the NATS server was closed'),
  bus_denied: warn("the NATS server's permissions do not allow this client to <operation> to <subject>", {
    repeats: true,
  }),
  bus_slow_consumer: warn('messages are arriving faster than they are handled: <pending> are queued'),
  bus_refused: warn('a message[ on <subject>] was dropped: <reason>', { fields: ['error'] }),
  not_heard: warn('the messages of this node are not reaching <by>, so it is reconnecting', {
    fields: ['server', 'advice'],
  }),
  server_left: warn('the node left the server <server>, because <reason>', {
    help: 'It [tries another server](time-reference.md#broken-links).',
  }),
  servers_found: info('no known server was reachable, and these addresses were discovered: <servers>'),
  nats_server_started: info("this validator's NATS server is running at <url>"),
  nats_server_missing: warn("this validator's NATS server is not running: <reason>"),
  server_file_not_stored: warn("the settings of this validator's NATS server could not be stored: <reason>"),
  server_log: atLevels('debug', 'info', 'warn', 'error')('nats-server logged: <line>'),
  air_open: info('listening for UDP beacons on <address>', {
    fields: ['at'],
    help: '`at` lists the local addresses. See [beacons over UDP](time.md#beacons-over-udp).',
  }),
  air_away: warn('UDP beacons cannot use <address>: <reason>'),
  datagram_lost: warn('a UDP datagram was lost: <reason>'),
  health_served: info('/livez, /readyz and /metrics are served at <url>'),
  service_served: info('the local HTTP API is served at <url>', {
    help: 'See [the local HTTP API](client.md#the-local-http-api).',
  }),
  service_unavailable: warn('the local HTTP API cannot be served at <url>: <reason>'),
  service_failed: error('the local HTTP API failed to handle <url>: <error>'),
};
