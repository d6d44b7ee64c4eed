/** The log events of the ledger, secret sharing and folder sync. */
import { atLevels, error, info, warn } from '../../../world/logEvent.ts';

export const ledgerEvents = {
  block_decided: info('the block at height <height> was committed'),
  sync_began: info('the ledger is catching up from height <height> with the strategy <strategy>'),
  sync_ended: info('the ledger has caught up to height <height> with the strategy <strategy>'),
  sync_failed: warn('the ledger could not catch up from height <height> with the strategy <strategy>: <error>', {
    fields: ['code'],
  }),
  sync_peer_banned: warn('the ledger no longer fetches blocks from <peer> (<reason>): <error>'),
  sync_suspects_itself: error('the fault is probably on this node rather than on its peers: <reason>', {
    fields: ['chain'],
  }),
  sync_fault: error('the ledger cannot continue: <error>'),
  ledger_conflict: error('two different blocks are certified at height <height>'),
  ledger_damaged: error('the stored ledger is damaged: <reason>'),
  ledger_blocks_lost: warn('the blocks from height <from> to <to> are missing from the store'),
  ledger_rebuilt: warn('the local ledger is being rebuilt: <reason>'),
  ledger_loss_accepted: warn('the loss of blocks was accepted, and the ledger continues at height <height>'),
};

export const deliveryEvents = {
  delivery_opened: info('the delivery service has started', { fields: ['curve'] }),
  delivery_served: info('deliveries are served over <protocol> at <url>'),
  delivery_certificate_not_loaded: error('a delivery port keeps its previous certificate: <reason>'),
  delivery_unavailable: error('deliveries cannot be served over <protocol> on port <port>: <reason>'),
  delivery: atLevels('info', 'warn')('the delivery <deliveryId> to <clientId> is now <status>[: <error>]', {
    fields: ['durationMs'],
    help: 'The status `FAILED` is a warning.',
  }),
  delivery_repeated: info('the share of the delivery <deliveryId> was sent to <clientId> again'),
  delivery_refused: info('the request <verb> from <from> was rejected: <code>', { fields: ['clientId'] }),
  backup_shared: info('the secret <backupId> was shared among <clients>, with a threshold of <threshold>', {
    fields: ['from'],
    help: 'After a resharing, `from` is the previous secret.',
  }),
  backup_part: info('<clientId> contributed to the resharing of the secret <backupId>'),
  backup_replaced: info('the secret <backupId> was replaced by <next>'),
  delivery_key_replaced: info("the delivery service's signing key was rotated"),
  delivery_upkeep_failed: error('a background task of the delivery service failed: <error>'),
  delivery_lease_held: info('this validator now serves deliveries', { fields: ['fence'] }),
  delivery_lease_lost: warn('this validator no longer serves deliveries'),
  delivery_stored_once: warn('a change may be stored on only one validator, because <reason>'),
  delivery_majority_missing: warn('the delivery records could not be compared with a majority, because <reason>'),
  delivery_entry_refused: error('an entry of the delivery log was rejected: <reason>'),
  delivery_log_completed: warn('<entries> entries that the delivery log had lost were added again'),
  delivery_log_repaired: warn('the delivery log could not be replayed, so <source> replaced it with a snapshot'),
  delivery_streams_renewed: warn('these delivery streams were created again: <streams>'),
  delivery_log_erased: info('deleted data was erased from the delivery log'),
  delivery_erasure_delayed: warn('deleted data could not be erased from the delivery log yet: <reason>'),
  delivery_tables_replaced: info("this validator's delivery database was replaced by a newer copy", {
    fields: ['backup'],
  }),
  delivery_changes_lost: warn('<lost> changes that only this validator had were discarded; see the backup <backup>'),
  delivery_backup: info('the delivery database was backed up as <name>'),
  delivery_backup_erased: info('deleted shares were erased from the backup <name>'),
  delivery_backup_not_erased: warn('deleted shares could not be erased from a backup: <reason>', {
    help: 'The validator retries every minute. Delete the backup if it is damaged.',
  }),
  delivery_restored: warn('the delivery database was restored from <name>', {
    fields: ['saved'],
    help: '`saved` is a backup of the database that it replaced.',
  }),
  delivery_begun_anew: warn('an operator accepted the loss of the delivery database, so it starts empty'),
};

const printedByReplicate = '`isochron replicate` prints its own message';
const failedStep = { fields: ['code'], quiet: printedByReplicate } as const;

export const folderSyncEvents = {
  folder_not_synced: error("the folder <path> in this validator's configuration is not synced: <reason>"),
  folder_away: warn('the folder could not be scanned or written: <error>', failedStep),
  link_failed: warn('the exchange with the server failed: <error>', failedStep),
  conflict_undecided: warn('a conflict could not be resolved yet: <error>', failedStep),
  former_member_ignored: warn('a message from <region> was ignored, because that member has been removed', {
    fields: ['sequence'],
  }),
  former_member_republished: warn(
    'files from the former member <region> are uploaded again under this name. Review them if this replica synced while the server had lost that removal',
  ),
  share_data_lost: warn('the server has lost data of the sync group <share>, so the files are uploaded again', {
    quiet: printedByReplicate,
  }),
  changes_queued: info('<changes> local changes were queued for sending'),
  changes_received: info('<changes> changes were received'),
  conflict: warn('<path> was changed on several replicas, and the version of <winner> won', { fields: ['losers'] }),
  strategy_failed: warn('the conflict strategy failed for <path>, so the newest version wins: <error>'),
  late_change: warn('<path> was written to after it had been replaced, so that version was saved as <copy>'),
  file_refused: warn('<path> is not synced: <reason>', { repeats: true }),
  left_selection: warn(
    '<path> was moved to <to>, which --only does not select, so it is deleted on the other replicas; to restore it, run: <command>',
  ),
  file_not_written: warn('<path> could not be written: <reason>', { fields: ['code'], repeats: true }),
  upload_failed: warn('<path> could not be uploaded: <error>', { repeats: true }),
  transfer_failing: warn('the transfer of <path> has failed <failures> times in a row: <error>', { repeats: true }),
  group_not_kept: warn('<path> lost its group, because this user may not assign that group', { repeats: true }),
  selection_not_saved: warn(
    'the --only selection still applies, but its copy in .isochron/ignore could not be removed: <error>',
  ),
  history_evicted: warn('the server is short of space, so <versions> of its old versions had to be deleted early', {
    repeats: true,
  }),
  no_room_made: warn('old versions could not be deleted to free disk space: <error>', { repeats: true }),
  watch_failed: warn('the folder cannot be watched, so only the periodic full scan finds changes: <error>'),
  questions_unanswered: warn('commands such as isochron replicate status cannot reach this replica: <error>'),
  outage_not_published: info('the other replicas could not be told that this one is not syncing: <error>'),
  not_offered_early: info('<path> could not be offered to peers while it was being read: <error>'),
  not_loaded_ahead: info('<path> could not be fetched while its author was still reading it: <error>'),
  server_cleared: info('<changes> obsolete changes and <contents> contents were deleted from the server'),
  stop_not_published: info('the other replicas were not told that this one has stopped: <error>'),
};
