/** The log events of a cluster node's time, membership, keys and tokens. */
import { debug, error, info, warn } from '../../../world/logEvent.ts';

const clockDriftHelp = 'See [a validator that is ahead](time-reference.md#a-validator-that-is-ahead).';

export const timeEvents = {
  election_started: info('this validator started an election for the term <term>', { fields: ['rivals'] }),
  head_won: info('this validator became the leader for the term <term>'),
  split_brain: warn('two leaders discovered each other, and the one with the older term steps down', {
    fields: ['reason', 'rival', 'term'],
  }),
  leader_stepped_down: warn('this leader has a fault and stepped down, because <successor> can do the job', {
    fields: ['term'],
  }),
  unfit_to_lead: warn("this validator cannot do a leader's job: <reason>", {
    help: 'See [faulty leaders](time-reference.md#faulty-leaders).',
  }),
  fit_to_lead: info("this validator can do a leader's job again"),
  epoch_began: info("the epoch <epoch> began, triggered by a beacon or by the node's own clock", { fields: ['term'] }),
  beacons_lost: info('the node stopped receiving beacons and entered holdover', { fields: ['epochs', 'allowed'] }),
  beacons_back: info('the node is receiving beacons from <head> again', { fields: ['epoch'] }),
  counting_alone: info('the node has been in holdover for <epochs> of at most <allowed> epochs'),
  resync_forced: error(
    'holdover expired after <epochs> epochs, so the node discarded its keys and is resynchronising',
    {
      fields: ['allowed'],
      help: 'See [holdover](time.md#holdover).',
    },
  ),
  epoch_ahead: warn(
    'this validator is <epochs> epochs ahead of the leader, and takes over to move the cluster forward',
    {
      fields: ['term'],
      help: clockDriftHelp,
    },
  ),
  epoch_too_far_ahead: warn(
    'this validator is <epochs> epochs ahead of the leader, which is too far to move the cluster forward',
    { fields: ['term'], help: clockDriftHelp },
  ),
  epoch_gap: warn('the validator <reason> is in the epoch <epoch>, but this one is in the epoch <own>'),
  cluster_time_stepped: warn(
    'the leader moved the cluster time forward to <to>, because the clocks of <witnesses> showed that it was behind',
    { help: 'See [after a power cut](time-reference.md#after-a-power-cut).' },
  ),
  cluster_time_reset: warn('the cluster was rebuilt, so this device has discarded its epoch <epoch> and its keys', {
    help: 'See [after a rebuild](time-reference.md#after-a-rebuild).',
  }),
  clock_behind: warn(
    "the system clock shows <now>, but the server's certificate is valid only from <certificateFrom>; <advice>",
    { help: 'See [devices without a real-time clock](time-reference.md#devices-without-a-real-time-clock).' },
  ),
  config_rotated: info('the feature configuration <version> applies from the epoch <epoch>'),
  config_refused: warn('the feature configuration of the leader <head> was rejected: <reason>'),
  config_damaged: warn('the stored feature configuration <key> is damaged, and is ignored'),
};

export const identityEvents = {
  membership_confirmed: info('the membership <seq> with <members> members is confirmed'),
  membership_changed: info('the membership <seq> has <members> members, and removes <removed>'),
  membership_refused: error('the membership failed verification, so this node trusts no other node: <reason>'),
  membership_expired: warn('the membership <seq>, adopted before this node knew the time, has expired: <code>', {
    help: 'Run `isochron membership renew`.',
  }),
  membership_ignored: warn('a stored membership is ignored: <reason>'),
  membership_not_stored: error('membership.json could not be updated; fix the cause and restart the node: <reason>'),
  revocations_inherited: warn('the membership <seq>, which a rebuild has superseded, revokes current members'),
  membership_superseded: warn('the membership <seq> has replaced the conflicting version <lostSeq>', {
    help: 'Repeat the change that was lost.',
  }),
  apply_snapshot_push: info('<from> sent the membership <seq>', {
    fields: ['taken'],
    help: '`taken` says whether this node adopted it.',
  }),
  refuse_snapshot_push: warn('a membership that <from> sent was rejected: <reason>', { fields: ['code'] }),
  apply_snapshot_pull: info('the membership <seq> was fetched from <from>'),
  refuse_snapshot_pull: warn('a membership that was fetched from <from> was rejected: <reason>', { fields: ['code'] }),
  name_taken_twice: warn('two machines are running as the node <name>: <reason>'),
  certificates_taken: info('this node stored the certificates of the membership <seq>'),
  certificates_not_stored: error('the new certificates could not be stored: <reason>'),
  keys_rotated: info('the keys of <devices> devices were derived for the epoch <epoch>', { fields: ['home'] }),
  keys_not_derived: warn('keys could not be derived (<reason>): <error>'),
  keys_damaged: error('the stored keys in <key> are damaged, and are ignored'),
  old_keys_not_removed: warn(
    'the store may still hold keys that an earlier version wrote in the clear; the next start retries: <error>',
  ),
  fleet_learned: info('missing or newer keys for <devices> enrolled devices were fetched from <from>'),
  radio_opened: info('the radio source <source> is open', { fields: ['format'] }),
  radio_trouble: warn('the radio has the fault <trouble>: <reason>'),
  radio_sink_failed: warn('the pilot could not be transmitted: <reason>'),
  token_issued: info('this validator issued the token <matId> to <to>', {
    fields: ['device', 'devicePseudonym', 'epoch', 'issuers'],
  }),
  token_refused: warn('a token from <from> was rejected: <reason>', { fields: ['matId'] }),
  grant_signed: info('this validator co-signed the token <matId> for <from>, without proof of the keys'),
  signer_left_out: warn('the signer <signer> was excluded, because its signature share was missing or invalid', {
    fields: ['reason', 'error'],
  }),
  identity_changed: info('the node restarts, because membership <seq> gives it a new rank or MAC address'),
  parameters_changed: info('the node restarts, because its membership has new values of the parameters <names>'),
  identity_not_stored: error(
    'the node cannot store its new rank or MAC address; fix the cause and restart it: <reason>',
  ),
  token_key_changed: info('this validator stored its share of the token signing key of the membership <seq>'),
  token_share_not_stored: error('the new share of the token signing key could not be stored: <reason>'),
  revocations_not_fetched: debug('the revoked tokens could not be fetched: <error>'),
};
