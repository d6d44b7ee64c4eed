/**
 * The cursor of the change feed: a checksum followed by JSON in base64url. Besides the position in the store, it has
 * signatures of the definition, because a deployment can change how a record is shown without writing that record.
 */
import { inspect } from 'node:util';
import { randomId } from '../../../../protocol/bytes.ts';
import { sha256Hex } from '../../../../protocol/crypto.ts';
import type { FollowerStart } from '../../../../storage/actorStorage.ts';
import type { AnyDefinition } from '../../../core/definition/define.ts';
import { stateNodesOf } from '../../../core/definition/machineNames.ts';
import { fieldsSignatureOf } from '../../../core/evolution/initialContext.ts';
import { outlineOf } from '../../../core/evolution/outline.ts';
import type { ActorChange, ChangeBatch } from '../../../core/messaging/changes.ts';
import { DefinitionError } from '../../../options/definitionError.ts';
import type { World } from '../../../world/world.ts';

/** It has no position during a pass, so an interrupted pass starts again. */
interface CursorFields extends FollowerStart {
  readonly pass: string;
  /** It lets a compare-and-set on the stored cursor detect a second consumer, even while the position is unchanged. */
  readonly batchId: string;
  /** The signatures that must be unchanged. The second one is added with the first unreadable actor. */
  readonly signatures: readonly string[];
}

const digestLength = 16;
const unabridged = { depth: null, maxArrayLength: null, maxStringLength: null, sorted: true };
const digestOf = (text: string): string => sha256Hex(text).slice(0, digestLength);

/**
 * The first signature covers what decides a view, including the initial context, which supplies added fields. The second
 * covers the further edits that can make an unreadable state fit the machine again.
 */
const signaturesOf = ({ name, machine, durable }: AnyDefinition): readonly string[] => {
  const { version, migrate, renamed, except } = durable ?? {};
  const { context = {} } = machine.config;
  const fields = Object.entries(context).filter(([field]) => !except?.includes(field));
  const initial = typeof context === 'function' ? String(context) : Object.fromEntries(fields);
  const nodes = stateNodesOf(machine.root);
  const states = nodes.map(({ path, tags }) => `${path.join('.')} ${tags}`).sort();
  const handlers = nodes.map(({ transitions, invoke }) => [...transitions.keys(), ...invoke.map(({ id }) => id)]);
  const viewParts = [name, version, String(migrate), renamed, fieldsSignatureOf(machine, except), initial, states];
  return [viewParts, [outlineOf(machine, nodes, except), handlers]].map((parts) =>
    digestOf(inspect(parts, unabridged)),
  );
};

const decode = ({ name }: AnyDefinition, text: string): CursorFields => {
  const body = text.slice(digestLength);
  if (text.startsWith(digestOf(body))) return JSON.parse(Buffer.from(body, 'base64url').toString());
  throw new DefinitionError(name, 'after', 'is not the complete `next` of a batch. Omit it to read all actors again');
};

export class ChangeCursor {
  readonly #signatures: readonly string[];
  readonly #random: World['random'];
  fields: CursorFields;

  /** @throws DefinitionError if `after` is malformed */
  constructor(definition: AnyDefinition, random: World['random'], after: string | undefined) {
    this.#signatures = signaturesOf(definition);
    this.#random = random;
    this.fields = after === undefined ? { pass: '', batchId: '', signatures: [] } : decode(definition, after);
    const { position, signatures } = this.fields;
    if (position === undefined || signatures.some((saved, i) => saved !== this.#signatures[i])) this.startPass();
  }

  startPass(): void {
    const id = this.#nextId();
    this.fields = { pass: id, batchId: id, signatures: this.#signatures.slice(0, 1) };
  }

  /** Returns whether this ends a pass. */
  advanceTo(position: unknown): boolean {
    const endsPass = this.fields.position === undefined;
    this.fields = { ...this.fields, position };
    return endsPass;
  }

  afterBatch(changes: readonly ActorChange[], horizon: unknown): Pick<ChangeBatch, 'pass' | 'next'> {
    const hasUnreadable = changes.some(({ status }) => status === 'unreadable');
    const signatures = hasUnreadable ? this.#signatures : this.fields.signatures;
    this.fields = { ...this.fields, batchId: this.#nextId(), signatures, horizon };
    const body = Buffer.from(JSON.stringify(this.fields)).toString('base64url');
    return { pass: this.fields.pass, next: digestOf(body) + body };
  }

  /** A random id would not be enough, because a test's World repeats its random numbers after a restart. */
  #nextId(): string {
    return digestOf(this.fields.batchId + randomId(this.#random));
  }
}
