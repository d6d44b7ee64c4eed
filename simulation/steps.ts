/**
 * Names the kinds of messages and disk writes (protocol steps) at which the simulation can inject an `interrupt` fault.
 * A randomly timed fault almost never lands in the few milliseconds between two steps of a voting round.
 */
import { secretEntryPrefix } from '../actors/identity/epochSecrets.ts';
import { keyEntryPrefix } from '../actors/identity/keyStorage.ts';
import { decodeCbor } from '../bus/codec.ts';
import type { InTransit } from '../bus/memory.ts';
import { inboxRoot } from '../bus/subjects.ts';
import type { RoundRequest } from '../protocol/ledger/verbs.ts';
import { type Topic, topics } from '../protocol/topics.ts';
import type { Verb } from '../protocol/verbs.ts';

const roundPhases = ['lock', 'prepare', 'commit', 'decided'] as const satisfies readonly RoundRequest['step'][];

const requestMethods = [
  ...(['config.get', 'election.get', 'epoch.get', 'presence.ping'] as const),
  ...(['keys.derive', 'keys.enrolled', 'keys.get', 'keys.replicate'] as const),
  ...(['mat.grant', 'mat.issue', 'mat.list', 'mat.revoke', 'mat.verify', 'signer.prepare', 'signer.sign'] as const),
  ...(['membership.get', 'membership.offer', 'membership.push', 'membership.status'] as const),
  ...(['ledger.fetch', 'ledger.origin'] as const),
] satisfies readonly Verb[];

/** Store key prefixes. A write step is named after the first prefix that matches one of its keys. */
const storeKeyPrefixes = [
  'config',
  'election',
  'epoch',
  'keys',
  'mat',
  'membership',
  'presence',
  'revocations',
  'ledger.last',
  'ledger.origin',
  'ledger.set',
  'ledger.votes',
  'ledger',
];

const withReplies = (names: readonly string[]): readonly string[] => names.flatMap((name) => [name, `${name}:reply`]);

/** The steps of a ledger round, which is the protocol with the most intermediate states. */
export const roundSteps: readonly string[] = [
  ...withReplies(roundPhases.map((round) => `ledger.round:${round}`)),
  'write:ledger.votes',
  'write:ledger.set',
  'write:ledger.last',
];

/** The names of all steps that the nodes of a simulated cluster perform. */
export const protocolSteps: readonly string[] = [
  ...new Set([
    ...(Object.keys(topics) as Topic[]),
    ...withReplies(requestMethods),
    ...roundSteps,
    ...storeKeyPrefixes.map((key) => `write:${key}`),
  ]),
];

/** A step that a node is performing. */
export interface ProtocolStep {
  /** The step name, such as `election.heartbeat`, `ledger.round:commit:reply` or `write:ledger.votes`. */
  readonly name: string;
  /** The node that sends or writes. */
  readonly from: string;
  /** The receiving node. For a write, this is the writing node. */
  readonly to: string;
}

export const isWriteStep = (name: string): boolean => name.startsWith('write:');

export const toWriteStep = (node: string, keys: readonly string[]): ProtocolStep => {
  const isKeyWrite = keys.some((key) => key.startsWith(keyEntryPrefix) || key.startsWith(secretEntryPrefix));
  if (isKeyWrite) return { name: 'write:keys', from: node, to: node };
  const prefix = storeKeyPrefixes.find((candidate) =>
    keys.some((key) => key === candidate || key.startsWith(`${candidate}.`)),
  );
  return { name: `write:${prefix ?? keys[0]}`, from: node, to: node };
};

/** Maximum number of tracked requests. Without a limit, they would accumulate for the whole run. */
const trackedRequestsMax = 10_000;

/** Maps messages to steps. A reply is named after its request, because its own subject is just an inbox. */
export class MessageSteps {
  readonly #stepNamesByInbox = new Map<string, string>();

  classify({ from, to, subject, data, reply }: InTransit): ProtocolStep {
    if (subject.startsWith(inboxRoot))
      return { name: `${this.#stepNamesByInbox.get(subject) ?? 'unknown'}:reply`, from, to };
    const topic = subject.split('.').slice(-2).join('.');
    const name = topic === 'ledger.round' ? `${topic}:${(decodeCbor(data) as RoundRequest).step}` : topic;
    if (this.#stepNamesByInbox.size >= trackedRequestsMax) this.#stepNamesByInbox.clear();
    if (reply !== undefined) this.#stepNamesByInbox.set(reply, name);
    return { name, from, to };
  }
}
