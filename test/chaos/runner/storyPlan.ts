/**
 * Generates and parses operator stories. A story is a number of validators and a list of steps, such as
 * `2: add validator-3; remove validator-1 interrupt`. docs/contributing/chaos.md explains how to play one.
 */
import { createSeededRandom } from '../../../runtime/world/random.ts';

/**
 * The steps that take a node's name. The first five run the command of that name. A revoked machine keeps running, and
 * its certificate must be refused and receive no route secret.
 *
 * - `away` adds a device that stays off until `return` or `revoke`.
 * - `off` cuts a device's power until `return` or the middle of the next rebuild.
 * - `misdate` boots the machines whose names start with the name at a date beyond the expiry of a central server's
 *   certificate, and then again at the right date.
 */
const nodeActions = ['add', 'remove', 'revoke', 'replace', 'move', 'away', 'off', 'return', 'misdate'] as const;
/**
 * The steps that apply to the whole cluster.
 *
 * - `backup` takes all three backups.
 * - `rebuild` destroys every validator and the cluster directory, and rebuilds the cluster. The actors must then wait
 *   for their restore, and no revocation may be lost.
 * - `ahead` or `behind`, as the first step, sets a cluster time that is two hours from the workstation's.
 * - `central`, as the first step, uses a single NATS server whose certificate expires after 90 days, and needs
 *   `openssl`. `renew` restarts that server with a new certificate. The only other steps of such a story are `misdate`,
 *   `reboot` and `rebuild`.
 */
const siteActions = [
  'reboot',
  'upgrade',
  'rollback',
  'hand-over',
  'backup',
  'rebuild',
  'ahead',
  'behind',
  'central',
  'renew',
] as const;
const actions = [...nodeActions, ...siteActions];
/**
 * The flags that can follow a step.
 *
 * - `dead`: The validator's disk is destroyed before the command.
 * - `stolen`: `replace` also revokes the keys.
 * - `inplace`: `replace` and `rebuild` keep the addresses.
 * - `blind`: `rebuild` is not given a device's membership.
 * - `singly`: `rebuild` uses one `replace` for each validator.
 * - `slow`: The surviving device has a link of 9.6 kbit/s during the rebuild.
 * - `long`: After `off`, the story waits a minute, so that the next membership is in the future of the device's stored
 *   time.
 * - `hasty`: A hand-over follows the rebuild, before the inherited revocations are repeated.
 * - `interrupt`: The command is interrupted once it has signed the change.
 * - `unchecked`: No disk is destroyed after this step.
 * - `off=NODE`: That machine is off during the command.
 * - `kill=NODE`: That machine loses power and restarts while the change is being sent.
 * - `boot=CLOCK`: In `return` and `rebuild`, the device waits until the newest validator leads, and boots in `1970`, at
 *   its image's `build` date or in the `future`. Only Node.js sees that clock, and OpenSSL does not.
 */
const flagPattern =
  /^(dead|stolen|inplace|blind|singly|slow|long|hasty|interrupt|unchecked|(off|kill)=\S+|boot=(1970|build|future))$/;

export interface StoryStep {
  readonly text: string;
  readonly action: (typeof actions)[number];
  readonly name: string;
  /** The value of a flag is the node that it names, or empty. */
  readonly flags: ReadonlyMap<string, string>;
}

export interface Story {
  readonly validatorCount: number;
  readonly steps: readonly StoryStep[];
}

const parseStep = (text: string): StoryStep => {
  const [verb, ...words] = text.split(/\s+/);
  const action = actions.find((candidate) => candidate === verb);
  const name = siteActions.some((candidate) => candidate === verb) ? '' : words.shift();
  if (action === undefined || name === undefined || !words.every((word) => flagPattern.test(word)))
    throw new Error(`'${text}' is not a step of a story`);
  const flags = words.map((word) => word.split('=')).map(([flag = '', value = '']) => [flag, value] as const);
  return { text, action, name, flags: new Map(flags) };
};

export const parseStory = (text: string): Story => {
  const [count = '', ...steps] = text.split(/[:;]/).map((part) => part.trim());
  if (!/^[2-5]$/.test(count)) throw new Error("a story starts with its 2 to 5 validators, such as '3: reboot'");
  return { validatorCount: Number(count), steps: steps.map(parseStep) };
};

const validatorsMax = 5;

/** Whether a disk is destroyed after this step. Steps that change no validator have no new claim to test. */
export const testsClaim = ({ action, flags, name }: StoryStep): boolean =>
  !flags.has('unchecked') &&
  !['backup', 'ahead', 'behind', 'central', 'renew', 'misdate'].includes(action) &&
  !name.startsWith('device');

/** Generates a story on a single server, in which machines boot with dates beyond the expiry of its certificate. */
export const generateCentralStory = (seed: number, stepCount: number): string => {
  const random = createSeededRandom(seed).fork('central story');
  const pick = <T>(choices: readonly T[]): T => choices[Math.floor(random.fraction() * choices.length)] as T;
  const misdate = (): string => `misdate ${pick(['validator', 'validator-1', 'validator-2', 'device-1'])}`;
  const nextStep = (): string => pick([misdate(), misdate(), 'renew', 'reboot unchecked', 'rebuild unchecked']);
  const steps = Array.from({ length: stepCount }, nextStep);
  steps.splice(Math.floor(random.fraction() * stepCount), 0, 'misdate validator');
  return `${pick([2, 3])}: central; ${steps.join('; ')}`;
};

/**
 * Generates a story in which one step is the loss of every validator and the workstation, some time after a backup. In
 * the others, at most one validator fails, so that they must lose nothing. One device is off throughout, and another is
 * revoked after the backup. The backup and the devices' steps come in addition to `stepCount`. The cluster time may be
 * hours from the workstation's, the remaining device may be off during any step, and devices boot with any clock.
 *
 * Rare steps are often repeated in addition to `stepCount`, because the second starts from what the first has
 * left. A revocation or replacement may follow another at once. A second rebuild uses the same backup as the first, and
 * follows another device's revocation.
 */
export const generateStory = (seed: number, stepCount: number): string => {
  const random = createSeededRandom(seed).fork('story');
  const pick = <T>(choices: readonly T[]): T => choices[Math.floor(random.fraction() * choices.length)] as T;
  const initialCount = pick([1, 2, 3, 4]);
  let validators = Array.from({ length: initialCount }, (_, index) => `validator-${index + 1}`);
  let highestNumber = Math.max(2, initialCount);
  let formerValidators: string[] = [];
  let backedUpValidators = validators;
  const mishap = (target: string, mayValidatorFail: boolean): string => {
    const others = validators.filter((name) => name !== target);
    const victim = mayValidatorFail && others.length >= 2 ? pick(others) : 'device-1';
    return pick(['', ' interrupt', ` off=${victim}`, ` kill=${victim}`]);
  };
  const add = (): string => {
    const name = (pick([true, false]) && formerValidators.pop()) || `validator-${++highestNumber}`;
    validators.push(name);
    return `add ${name}${mishap(name, true)}`;
  };
  const leave = (isRevocation = pick([true, false, false, false])): string => {
    const name = pick(validators);
    const step = isRevocation ? `revoke ${name}` : `remove ${name}${pick(['', '', ' dead'])}`;
    validators = validators.filter((other) => other !== name);
    formerValidators.push(name);
    return step + mishap(name, step === `remove ${name}`);
  };
  const replace = (): string => {
    const name = pick(validators);
    if (pick([true, false, false])) return `replace ${name} ${pick(['inplace', 'stolen inplace'])}`;
    return `replace ${name} ${pick(['dead', 'stolen'])}${mishap(name, false)}`;
  };
  const move = (): string => {
    const name = pick(validators);
    return `move ${name}${mishap(name, false)}`;
  };
  const relocate = (): string => pick([replace, replace, replace, move])();
  const nextStep = (): string => {
    if (validators.length === 1) return add();
    return pick([
      ...(validators.length < validatorsMax ? [add, add] : []),
      leave,
      leave,
      relocate,
      relocate,
      () => 'hand-over',
    ])();
  };
  const withRepetition = (step: string): readonly string[] => {
    if (pick([true, false])) return [step];
    if (step.startsWith('replace')) return [step, replace()];
    if (step.startsWith('revoke')) return [step, ...(validators.length === 1 ? [add()] : []), leave(true)];
    return [step];
  };
  const backUp = (): readonly string[] => {
    backedUpValidators = [...validators];
    return ['backup', 'revoke device-3'];
  };
  const rebuild = (): string => {
    const method = pick(['', ' blind', ' singly']);
    if (method !== '') validators = backedUpValidators;
    formerValidators = formerValidators.filter((name) => !validators.includes(name));
    const place = pick(['', ' inplace']);
    return `rebuild${method}${place}${method === ' blind' ? pick([' slow', ' hasty', ' slow hasty']) : ''}`;
  };
  const indexes = Array.from({ length: stepCount }, (_, index) => index);
  const [backupIndex, rebuildIndex] = [pick(indexes), pick(indexes)].sort((a, b) => a - b);
  const secondRebuildIndex = pick([undefined, pick(indexes.slice(rebuildIndex))]);
  const steps = indexes.flatMap((index) => [
    ...(index === backupIndex ? backUp() : []),
    ...(index === rebuildIndex ? [rebuild()] : withRepetition(nextStep())),
    ...(index === secondRebuildIndex ? ['revoke device-4', rebuild()] : []),
  ]);
  // `init` gives a sole validator no server of its own, so such a story starts by shrinking a pair.
  const opening = initialCount === 1 ? ['remove validator-2'] : [];
  const boot = (): string => pick(['', ' boot=1970', ' boot=build', ' boot=future']);
  // The device must witness the revocation, and returns within a rebuild to report it.
  const withOutage = (step: string): readonly string[] => {
    if (step === 'backup' || step.includes('device') || pick([true, false])) return [step];
    const outage = pick(['off device-1', 'off device-1 long']);
    return [outage, ...(step.startsWith('rebuild') ? [step + boot()] : [step, `return device-1${boot()}`])];
  };
  const story = [
    ...pick([[], ['ahead'], ['behind']]),
    'away device-2',
    'away device-3',
    ...(secondRebuildIndex === undefined ? [] : ['away device-4']),
    ...opening,
    ...steps.flatMap(withOutage),
    `return device-2${boot()}`,
  ];
  return `${Math.max(2, initialCount)}: ${story.join('; ')}`;
};
