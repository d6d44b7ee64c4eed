/**
 * Generates and parses operator stories. A story is a number of validators and a list of steps, such as
 * `2: add validator-3; remove validator-1 interrupt`. docs/contributing/chaos.md lists the steps.
 */
import { createSeededRandom } from '../../../runtime/world/random.ts';

const actions = ['add', 'remove', 'revoke', 'replace', 'move', 'reboot', 'upgrade', 'rollback'] as const;
const flagPattern = /^(dead|stolen|interrupt|unchecked|(off|kill)=\S+)$/;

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
  const name = action === 'reboot' || action === 'upgrade' || action === 'rollback' ? '' : words.shift();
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

/** Generates a story in which at most one validator fails at a time, so that it must lose nothing. */
export const generateStory = (seed: number, stepCount: number): string => {
  const random = createSeededRandom(seed).fork('story');
  const pick = <T>(choices: readonly T[]): T => choices[Math.floor(random.fraction() * choices.length)] as T;
  const initialCount = pick([1, 2, 3, 4]);
  let validators = Array.from({ length: initialCount }, (_, index) => `validator-${index + 1}`);
  let highestNumber = Math.max(2, initialCount);
  const formerValidators: string[] = [];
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
  const leave = (): string => {
    const name = pick(validators);
    const step = pick([`remove ${name}`, `remove ${name}`, `remove ${name} dead`, `revoke ${name}`]);
    validators = validators.filter((other) => other !== name);
    formerValidators.push(name);
    return step + mishap(name, step === `remove ${name}`);
  };
  const relocate = (): string => {
    const name = pick(validators);
    return pick([`replace ${name} dead`, `replace ${name} stolen`, `move ${name}`]) + mishap(name, false);
  };
  const nextStep = (): string => {
    if (validators.length === 1) return add();
    return pick([...(validators.length < validatorsMax ? [add, add] : []), leave, leave, relocate])();
  };
  // `init` gives a sole validator no server of its own, so such a story starts by shrinking a pair.
  const opening = initialCount === 1 ? ['remove validator-2'] : [];
  return `${Math.max(2, initialCount)}: ${[...opening, ...Array.from({ length: stepCount }, nextStep)].join('; ')}`;
};
