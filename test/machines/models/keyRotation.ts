/** Model of the key rotation statechart: keys are derived for every verified epoch, and expired keys are deleted. */
import { type KeyRotationContext, keyRotationMachine } from '../../../machines/keyRotation.ts';
import { summariseEntropy } from '../../../protocol/radio/entropy.ts';
import { isIn, model, type Step } from './model.ts';

type KeyStep = Step<KeyRotationContext>;
const devices = 1;
const unreachable = new Error('away');
const staticChannel = Object.assign(new Error('nothing moves'), { code: 'STATIC_CHANNEL' });
const inUse = Object.assign(new Error('in use'), { code: 'KEYS_IN_USE' });
const otherConfig = Object.assign(new Error('not yet'), { code: 'CONFIG_DIFFERS' });
const entropy = summariseEntropy({ windows: 9, plainBits: 2, freshBits: 2, nearBits: 0 }, 4, 90);
const havingKeys = ['ready', 'agreeing', 'agreed', 'agreementFailed', 'inUse'] as const;

const told = (epoch: number, home: string | null, knowsTime: boolean) =>
  ({ type: 'clock.updated', epoch, home, knowsTime }) as const;

const callsTo = ({ acts }: KeyStep, effect: string): readonly unknown[] =>
  acts.filter((act) => act.effect === effect).map(({ params }) => params);
const same = (a: unknown, b: unknown): boolean => JSON.stringify(a) === JSON.stringify(b);

const hasAgreementFailed = ({ event }: KeyStep): boolean => /^xstate\.error\.actor\..*agreement$/i.test(event.type);

/** Checks for a new epoch, a new home validator, or the first synchronised clock update. */
const needsNewKeys = ({ before, event }: KeyStep): boolean =>
  event.type === 'clock.updated' &&
  (isIn(before, 'waiting')
    ? event.knowsTime
    : event.epoch !== before.context.epoch || event.home !== before.context.home);

const areKeysRevoked = ({ before, event }: KeyStep): boolean => event.type === 'keys.revoked' && isIn(before, 'active');

export const keyRotation = model<typeof keyRotationMachine>({
  machine: keyRotationMachine,
  inputs: [
    { retryMs: 1_000, retentionEpochs: 1 },
    { retryMs: 1_000, retentionEpochs: 1, isDeviceWithRadio: true },
  ],
  events: ({ epoch, home }) => [
    told(epoch ?? 1, home, false),
    told(epoch ?? 1, home, true),
    told((epoch ?? 1) + 1, home, true),
    told((epoch ?? 1) + 1, home, false),
    told(epoch ?? 1, home === 'validator-1' ? 'validator-2' : 'validator-1', true),
    { type: 'resync.forced' },
    { type: 'keys.revoked' },
    { type: 'channel.measured' },
    { type: 'device.agreed', epoch: epoch ?? 1, entropy },
    { type: 'device.agreed', epoch: (epoch ?? 1) + 1, entropy },
  ],
  outcomes: () => ({
    deriveKeys: { done: [{ devices }, { devices, isAgreed: true }], failed: [unreachable] },
    agreeKeys: { done: [entropy], failed: [staticChannel, unreachable, inUse, otherConfig] },
  }),
  equivalenceClass: (context) =>
    [context.epoch === null, context.devices, context.channel, context.reason === null, context.retries].join(),
  unreachable: { 'active.starting': 'It is left in the step that enters it.' },
  tags: {
    'active.ready': ['current'],
    'active.agreeing': ['current'],
    'active.inUse': ['current'],
    'active.agreed': ['current'],
    'active.agreementFailed': ['current'],
  },
  invariants: [
    {
      description:
        'a new epoch, a new home validator or a revocation starts key derivation and resets the device count',
      holds: (step) => {
        const { before, event, after } = step;
        if (!needsNewKeys(step) && !areKeysRevoked(step)) return true;
        const source = areKeysRevoked(step) ? before.context : event;
        const wanted = { epoch: source.epoch, home: source.home };
        const { epoch, home, devices: known } = after.context;
        const effect = after.context.isDeviceWithRadio ? 'agreeKeys' : 'deriveKeys';
        const input = effect === 'deriveKeys' ? { ...wanted, maySubstitute: false } : wanted;
        return same(callsTo(step, effect), [input]) && same({ epoch, home }, wanted) && known === 0;
      },
    },
    {
      description: 'a new epoch deletes expired keys, even if the clock is not synchronised',
      holds: (step) => {
        const { before, event } = step;
        const isDue = event.type === 'clock.updated' && (needsNewKeys(step) || isIn(before, 'waiting'));
        return same(callsTo(step, 'deleteExpiredKeys'), isDue ? [{ before: event.epoch - 1 }] : []);
      },
    },
    {
      description: 'a forced resync clears all keys, and new ones are derived only after synchronisation',
      holds: (step) => {
        const { after, event } = step;
        if (event.type !== 'resync.forced') return callsTo(step, 'clearKeys').length === 0;
        const isCleared = isIn(after, 'waiting') && after.context.epoch === null && after.context.devices === 0;
        return isCleared && callsTo(step, 'clearKeys').length === 1;
      },
    },
    {
      description: 'a node that has keys knows for how many devices',
      holds: ({ after }) =>
        !havingKeys.some((state) => isIn(after, `active.${state}`)) || after.context.devices === devices,
    },
    {
      description: 'a key agreement starts with the epoch, on a quick retry, or when a window is measured',
      holds: (step) => {
        const { before, event, after } = step;
        const isFirst = (needsNewKeys(step) || areKeysRevoked(step)) && after.context.isDeviceWithRadio === true;
        const isRetry = event.type.startsWith('xstate.after') && isIn(before, 'active.awaitingLeader');
        const isAsked = isFirst || isRetry || (event.type === 'channel.measured' && isIn(before, 'active.ready'));
        const wanted = { epoch: after.context.epoch, home: after.context.home };
        return same(callsTo(step, 'agreeKeys'), isAsked ? [wanted] : []);
      },
    },
    {
      description:
        'the first agreement is retried four times after a transient failure, and keys in use end all attempts',
      holds: (step) => {
        const { before, event, after } = step;
        if (!hasAgreementFailed(step)) return true;
        if (isIn(before, 'active.agreeing'))
          return isIn(after, event.error === inUse ? 'active.inUse' : 'active.agreementFailed');
        const { retries } = before.context;
        if (event.error !== otherConfig || retries === 4) return isIn(after, 'active.deriving');
        return isIn(after, 'active.awaitingLeader') && after.context.retries === retries + 1;
      },
    },
    {
      description: 'a rotation is reported when the node gets its first keys for an epoch',
      holds: (step) => {
        const { epoch, home } = step.after.context;
        const isRotated = /^xstate\.done\.actor\.(derivation|firstAgreement)$/.test(step.event.type);
        return same(callsTo(step, 'reportRotation'), isRotated ? [{ epoch, home, devices }] : []);
      },
    },
    {
      description: 'a failed key agreement can be retried after a delay',
      holds: ({ before, event, after }) =>
        !(event.type.startsWith('xstate.after') && isIn(before, 'active.agreementFailed')) ||
        isIn(after, 'active.ready'),
    },
    {
      description: 'the status shows whether a measured channel is used, or why not',
      holds: (step) => {
        const { before, event, after } = step;
        const { channel, reason, agreements } = after.context;
        if (channel === 'test' && reason === null) return false;
        const isDeclined = hasAgreementFailed(step) && !isIn(after, 'active.awaitingLeader');
        const isAgreed = isIn(after, 'active.agreed') && !isIn(before, 'active.agreed');
        if (isAgreed !== (event.output === entropy || event.output?.isAgreed === true)) return false;
        if (isAgreed && !(channel === 'sampler' && reason === null)) return false;
        if (event.output === entropy && after.context.entropy !== entropy) return false;
        const told = callsTo(step, 'reportAgreementFailure');
        if (isDeclined) return same(told, [{ reason }]) && reason === (event.error.code ?? 'CRASH');
        const isCounted = event.type === 'device.agreed' && isIn(before, 'active');
        if (isCounted && event.epoch !== before.context.epoch)
          return (
            agreements === before.context.agreements &&
            after.context.earlyAgreements === before.context.earlyAgreements + 1
          );
        return told.length === 0 && (!isCounted || agreements === before.context.agreements + 1);
      },
    },
    {
      description: 'a failed derivation is reported and retried after a delay',
      holds: (step) => {
        const { before, event, after, waits } = step;
        const hasFailed = event.type.startsWith('xstate.error.actor') && isIn(before, 'active.deriving');
        const isRested = event.type.startsWith('xstate.after') && isIn(before, 'active.derivationFailed');
        const { epoch, home } = after.context;
        const isTried = !isRested || same(callsTo(step, 'deriveKeys'), [{ epoch, home, maySubstitute: true }]);
        const rests = isIn(after, 'active.derivationFailed') && !isIn(before, 'active.derivationFailed');
        const isDeclined = isIn(after, 'active.agreementFailed') && !isIn(before, 'active.agreementFailed');
        const waited = waits.filter(({ delay }) => delay === 'retryDelay').map(({ delay, ms }) => [delay, ms]);
        return (
          isTried &&
          rests === hasFailed &&
          callsTo(step, 'reportFailure').every((params) => (params as { error: unknown }).error === unreachable) &&
          callsTo(step, 'reportFailure').length === (hasFailed ? 1 : 0) &&
          same(waited, rests || isDeclined ? [['retryDelay', after.context.retryMs]] : [])
        );
      },
    },
    {
      description: 'no keys are derived before the time is known, or when neither epoch nor home has changed',
      holds: (step) =>
        step.event.type !== 'clock.updated' || needsNewKeys(step) || callsTo(step, 'deriveKeys').length === 0,
    },
    {
      description: 'the first agreement is retried after 150 ms',
      holds: ({ before, after, waits }) =>
        !isIn(after, 'active.awaitingLeader') ||
        isIn(before, 'active.awaitingLeader') ||
        same(waits, [{ delay: 'firstAgreementRetry', ms: 150 }]),
    },
  ],
});
