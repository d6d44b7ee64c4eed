/**
 * A symbolic model of how device keys are derived, sent and stored, as Horn clauses for the prover SPASS. Change it
 * before you change that design (docs/wire.md, section 4).
 *
 * `knows(Phase, X)` means that the attacker can compute X, either `early` (before a theft) or `late`. An epoch is
 * `expired(N)` or `live(N)` at the time of the theft, or `future(N)`. Capitalised names are variables, so the numbers
 * of devices, epochs and requests are unbounded. The primitives are ideal, and an overwritten secret is gone. Counters,
 * crashes and elections are left to the simulator.
 */
import { spawnSync } from 'node:child_process';

/** The measures of the design. Version 0.7 has none of them. */
export const measures = [
  'oneTimeKey',
  'sealedNonce',
  'noncePerDevice',
  'erasure',
  'senderProof',
  'boundFields',
] as const;
export type Measure = (typeof measures)[number];

export interface Attacker {
  /** The long-term secrets that are stolen. Stealing the leader includes everything that its disk has ever held. */
  readonly steals?: readonly string[];
  /** Whether the attacker controls a NATS server, and so can insert requests and replies. */
  readonly isActive?: boolean;
}

/** The premises of a rule, followed by its conclusion. */
type Rule = readonly string[];
type Design = ReadonlySet<Measure>;

export const knows = (phase: string, term: string): string => `knows(${phase},${term})`;
/** A receiver has accepted `key` as the answer to its request for a device and an epoch. */
export const accepts = (device: string, epoch: string, key: string): string => `accepts(${device},${epoch},${key})`;

const computes = (inputs: readonly string[], output: string): Rule =>
  [...inputs, output].map((term) => knows('P', term));

const deductions: readonly Rule[] = [
  [knows('early', 'X'), knows('late', 'X')],
  computes(['X'], 'public(X)'),
  computes(['X', 'public(Y)'], 'shared(X,Y)'),
  computes(['public(X)', 'Y'], 'shared(X,Y)'),
  computes(['X', 'Y'], 'hmac(X,Y)'),
  computes(['X', 'Y'], 'secrets(X,Y)'),
  computes(['secrets(X,Y)'], 'X'),
  computes(['secrets(X,Y)'], 'Y'),
  computes(['To', 'Psk', 'Aad', 'X'], 'hpke(To,Psk,Aad,X)'),
  computes(['hpke(public(To),Psk,Aad,X)', 'To', 'Psk'], 'X'),
  computes(['aes(Key,X)', 'Key'], 'X'),
];

/** The attacker owns the member device `mole` from the start. */
const initialKnowledge = ['mole', 'empty', 'label(D,E)', 'mac(D)']
  .concat(['member(I)', 'enrolled(I)', 'leader', 'standby'].map((secret) => `public(${secret})`))
  .map((term) => [knows('early', term)]);

const nonceOf = (design: Design, device: string, epoch: string): string => {
  if (!design.has('noncePerDevice')) return `seed(${epoch})`;
  return device.startsWith('enrolled') ? `hmac(seed(${epoch}),mac(${device}))` : `random(${device},${epoch})`;
};

export const keyOf = (design: Design, device: string, epoch: string): string =>
  `hmac(shared(${device},leader),${nonceOf(design, device, epoch)})`;

const secretsOf = (design: Design, device: string, epoch: string): string =>
  `secrets(${keyOf(design, device, epoch)},${nonceOf(design, device, epoch)})`;

/** Each pair is a device and a node that receives its keys from the leader. */
const transfers = [
  ['member(I)', 'member(I)'],
  ['member(I)', 'standby'],
  ['enrolled(I)', 'standby'],
  ['mole', 'mole'],
] as const;

const transferRules = (design: Design, isActive: boolean, phase: string, epoch: string): readonly Rule[] =>
  transfers.flatMap(([device, receiver]) => {
    const psk = design.has('senderProof') ? `shared(${receiver},leader)` : 'empty';
    const aad = design.has('boundFields') ? `label(${device},${epoch})` : 'empty';
    const sealedFor = (key: string, content = secretsOf(design, device, epoch)) =>
      knows(phase, `hpke(public(${key}),${psk},${aad},${content})`);
    const key = design.has('oneTimeKey') ? `ephemeral(${receiver},${epoch},Request)` : receiver;
    const rules: Rule[] = [[knows(phase, `public(${key})`)], [sealedFor(key)]];
    if (!design.has('sealedNonce')) rules.push([knows(phase, nonceOf(design, device, epoch))]);
    // Requests are not authenticated, so the leader seals for any key that arrives in the receiver's name.
    if (design.has('oneTimeKey') && (isActive || receiver === 'mole'))
      rules.push([knows(phase, 'public(X)'), sealedFor('X')]);
    if (isActive && receiver !== 'mole')
      rules.push([sealedFor(key, 'secrets(Key,Nonce)'), accepts(device, epoch, 'Key')]);
    return rules;
  });

const diskRules = (design: Design): readonly Rule[] => {
  const entries = ['expired(N)', 'live(N)'].flatMap((epoch) =>
    [secretsOf(design, 'member(I)', epoch), `seed(${epoch})`].map((content) => `aes(epochSecret(${epoch}),${content})`),
  );
  const unerasedEpochs = design.has('erasure') ? ['live(N)'] : ['live(N)', 'expired(N)'];
  return [...entries, ...unerasedEpochs.map((epoch) => `epochSecret(${epoch})`)].map((term) => [knows('late', term)]);
};

/** Returns whether the attacker can reach any of the goals. @throws Error if the prover cannot decide */
export const canReach = (design: Design, { isActive = false, steals = [] }: Attacker, goals: readonly string[]) => {
  const rules = [
    ...deductions,
    ...initialKnowledge,
    ...transferRules(design, isActive, 'early', 'expired(N)'),
    ...transferRules(design, isActive, 'early', 'live(N)'),
    ...transferRules(design, isActive, 'late', 'future(N)'),
    ...steals.map((secret) => [knows('late', secret)]),
    ...(steals.includes('leader') ? diskRules(design) : []),
  ];
  const clauses = [
    ...rules.map((rule) => rule.map((atom, index) => (index < rule.length - 1 ? `~${atom}` : atom)).join(' | ')),
    ...goals.map((goal) => `~${goal}`),
  ];
  const input = clauses.map((clause, index) => `cnf(rule${index}, axiom, (${clause})).`).join('\n');
  const options = ['-TPTP', '-Stdin', '-TimeLimit=120', '-PProblem=0', '-PGiven=0'];
  const { error, stderr, stdout } = spawnSync('SPASS', options, { input, encoding: 'utf8' });
  // A contradiction means that a goal follows from the rules. A saturated set of clauses proves that none does.
  const verdict = /(Proof|Completion) found/.exec(stdout ?? '')?.[1];
  if (verdict === undefined) throw new Error(`SPASS did not decide: ${error ?? stdout + stderr}`);
  return verdict === 'Proof';
};
