/**
 * The history of a keyed actor. Each *step* is an event that it received, with the resulting state or the error.
 * `storage/README.md` describes the format.
 *
 * The newest steps are part of the record, so a step is committed with its state at no extra write. About twenty steps
 * at a time then move to a segment in the `HistoryLog`. A step holds only the context fields that changed. The first
 * step of a segment holds all fields, because earlier segments may have expired.
 *
 * A busy actor moves a large step to a segment early, so that not every commit repeats it. The next steps still build on
 * it, but only for a short time, by which the retention of segments is extended.
 *
 * The steps of a burst that the record cannot hold go to segments before their commit. If that commit never happens,
 * the record does not count those steps, and the next ones reuse their numbers and replace them.
 *
 * Segments are encrypted with a key that is in the record (crypto-shredding). Deleting the record therefore makes them
 * unreadable, even on replicas and in backups.
 */

import { isDeepStrictEqual } from 'node:util';
import type { AnyEventObject } from 'xstate';
import { encodeCbor } from '../../../bus/codec.ts';
import { concatBytes } from '../../../protocol/bytes.ts';
import { aesGcmSeal } from '../../../protocol/crypto.ts';
import { isBytes } from '../../../protocol/valueTypes.ts';
import type { HistoryLog } from '../../../storage/actorStorage.ts';
import { encodeIfPlain } from '../../../storage/cborWriter.ts';
import { crcOf } from '../../../storage/entries.ts';
import type { StoreValue } from '../../../storage/store.ts';
import type { Clock } from '../../../timing/clock.ts';
import type { AnyDefinition } from '../../core/definition/define.ts';
import type { MachineView } from '../../core/machine/view.ts';
import type { TakenTransition } from '../../core/machine/xstatePrivate.ts';
import { exposeCaller } from '../../core/messaging/caller.ts';
import { withoutLiveRefs } from '../../core/state/actorRefs.ts';
import { encodeValue, isStorable, withStorableError } from '../../core/state/values.ts';
import { redactedErrorText, withoutSecrets } from '../../observability/log/redact.ts';
import { toBoundedPlainData } from '../../observability/plain.ts';
import type { Random } from '../../world/world.ts';
import {
  emptyAssociatedData,
  type Fields,
  nonceBytes,
  type SerializedHistory,
  type Step,
  segmentStepsMax,
  serializedHistorySchema,
} from './historySteps.ts';

/** Transforms an event or a context before it enters the history, for example to remove secrets. */
export type SanitizeHistory = (value: unknown, kind: 'event' | 'context') => unknown;

export interface HistoryOptions {
  readonly definition: AnyDefinition;
  readonly sanitize: SanitizeHistory | undefined;
  readonly segments: HistoryLog;
  readonly historyMs: number;
  readonly clock: Pick<Clock, 'now' | 'elapsed'>;
  readonly random: Pick<Random, 'bytes'>;
  /** The size limit of a record, which applies to a segment too. */
  readonly recordBytesMax: number;
  readonly onFailure: (error: unknown) => void;
}

/** The suffix of the record entry that holds the newest steps. */
export const historySuffix = '.past';
const keyBytes = 32;
/** Steps also move from the record to a segment once they reach this size. */
const segmentBytesMax = 16_384;
const largeStepBytesMin = 4_096;
/** The record holds the newest steps up to this size. While only segments fail, half of it is kept. */
const backlogBytesMax = 200_000;
/** Tasks and timers can add steps during each write of segments, so a commit waits for only this many writes. */
const writesPerCommitMax = 3;
/** Larger events and contexts are truncated. Live observers have the same limits (observers.ts). */
const eventBytesMax = 16_384;
const contextBytesMax = 65_536;

/** How long steps may build on a context that has moved to a segment. */
export const carryOverMsOf = (historyMs: number): number => Math.min(60_000, historyMs / 10);

export class ActorHistory {
  /** Whether a step has been added since the last commit began. */
  isChanged = false;
  /** Resolves when `deleteSegments` has finished. */
  segmentDeletion: Promise<void> | undefined;
  readonly #options: HistoryOptions;
  readonly #token: string;
  readonly #encryptionKey: Uint8Array;
  #nextStepNumber: number;
  /** The encoded steps that have not moved to a segment yet. */
  #steps: Uint8Array[];
  /** The transitions of the current dispatch, which may still fail. */
  #pendingTransitions: {
    readonly event: AnyEventObject;
    readonly view: MachineView;
    readonly taken: readonly TakenTransition[];
  }[] = [];
  /** The copy of each event from before its handler could change it. */
  readonly #receivedEvents = new WeakMap<AnyEventObject, Pick<Step, 'event' | 'exactEvent'>>();
  /** The context of the last step. */
  #lastContext: Fields | undefined;
  #lastChecksums: Fields = {};
  /** The step with all fields on which the next one builds. It is undefined before the first step of a segment. */
  #wholeStep: { readonly usableUntilMs: number; commitCount: number; hasMoved: boolean } | undefined;
  /** Whether the record was loaded with steps, and has not been committed since. */
  #hasLoadedSteps: boolean;
  #segmentWrite: Promise<void> | undefined;
  #writesSinceCommit = 0;
  /** Whether the last write of segments has failed. Commits then stop waiting for them, because the state has priority. */
  #isFailing = false;
  /** Whether the last serialised record has left out steps that are not in a segment either. */
  #lacksSteps = false;
  /** How many bytes of steps the next commit may hold. */
  #recordBytesMax = backlogBytesMax;

  /**
   * @param token the actor's escaped key, under which its segments are stored
   * @param stored a value that `serialize` returned
   */
  constructor(options: HistoryOptions, token: string, stored: StoreValue | undefined) {
    this.#options = options;
    this.#token = token;
    const { data } = serializedHistorySchema.safeParse(stored);
    this.#encryptionKey = data?.key ?? options.random.bytes(keyBytes);
    this.#nextStepNumber = data?.next ?? 1;
    this.#steps = data?.steps ?? [];
    this.#hasLoadedSteps = this.#steps.length > 0;
  }

  serialize(): SerializedHistory {
    const steps = newestWithin(this.#steps, this.#recordBytesMax);
    this.#lacksSteps = steps.length < this.#steps.length;
    return { key: this.#encryptionKey, next: this.#nextStepNumber, steps };
  }

  /** Records the initial state, unless the actor already has a history. */
  recordStart(view: MachineView): void {
    if (this.#nextStepNumber === 1) this.#addStep({ taken: [] }, view);
  }

  onReceived(event: AnyEventObject): void {
    this.#receivedEvents.set(event, this.#copyEvent(exposeCaller(event)));
  }

  /** Observes each transition of the machine. */
  readonly observe = (
    event: AnyEventObject,
    view: MachineView,
    taken: readonly TakenTransition[],
    isEmitted = false,
  ): void => {
    if (!isEmitted) this.#pendingTransitions.push({ event, view, taken });
  };

  /** Adds the transitions of a dispatch that succeeded. */
  recordSuccess(): void {
    for (const { event, view, taken } of this.#pendingTransitions.splice(0))
      this.#addStep({ ...(this.#receivedEvents.get(event) ?? this.#copyEvent(exposeCaller(event))), taken }, view);
  }

  /** Discards the transitions of a dispatch that failed, and records its event and error. */
  recordFailure(event?: AnyEventObject, error?: string): void {
    this.#pendingTransitions = [];
    if (event !== undefined) this.#addStep({ ...this.#copyEvent(event), taken: [], error });
  }

  /** Moves the steps to segments if the record cannot hold them. Call it again until it returns undefined. */
  whenCommittable(record: { hasSpace(bytes: number): boolean }): Promise<void> | undefined {
    const bytes = totalBytes(this.#steps);
    const fits = bytes === 0 || (bytes <= backlogBytesMax && record.hasSpace(bytes));
    if (fits || this.#writesSinceCommit++ >= writesPerCommitMax || this.#isFailing) return undefined;
    // The commit may fail for the same reason, so nothing is discarded yet.
    return this.#segmentWrite ?? this.#writeSegments(Number.POSITIVE_INFINITY);
  }

  /**
   * Called after each commit. It writes a segment if one is due, and the next commit omits those steps from the record.
   * Returns a promise if the record lacks some of its steps, so that their senders wait for that write.
   * @param onChange requests another commit
   */
  onCommitted(onChange: () => void): Promise<void> | undefined {
    const hadLoadedSteps = this.#hasLoadedSteps;
    this.#hasLoadedSteps = false;
    this.#writesSinceCommit = 0;
    this.#recordBytesMax = backlogBytesMax;
    const write = () => this.#writeSegments(backlogBytesMax / 2);
    if (this.#lacksSteps) return this.#segmentWrite?.then(write) ?? write();
    if (this.#segmentWrite !== undefined) return undefined;
    if (!hasEnoughStepsForSegment(this.#steps)) this.#moveLargeStep();
    else
      void write().then(() => {
        // An actor that commits once in each activation would otherwise never shed its steps.
        if (!hadLoadedSteps || this.#isFailing) return;
        this.isChanged = true;
        onChange();
      });
    return undefined;
  }

  /** The extra segment pays off only if several more commits are likely to follow while steps may build on it. */
  #moveLargeStep(): void {
    const { clock, historyMs } = this.#options;
    const wholeStep = this.#wholeStep;
    if (wholeStep === undefined || wholeStep.hasMoved || ++wholeStep.commitCount < 2) return;
    const isBusy = wholeStep.usableUntilMs - clock.elapsed() > 0.75 * carryOverMsOf(historyMs);
    if (!isBusy || this.#steps.every(({ length }) => length < largeStepBytesMin)) return;
    void this.#writeSegments(Number.POSITIVE_INFINITY);
    wholeStep.hasMoved = true;
    this.#wholeStep = wholeStep;
  }

  /** @param keptBytesMax how many bytes of steps stay for the next attempt if this one fails */
  #writeSegments(keptBytesMax: number): Promise<void> {
    const { segments, random, recordBytesMax, onFailure } = this.#options;
    const steps = [...this.#steps];
    const add = (group: readonly Uint8Array[]): Promise<void> => {
      const nonce = random.bytes(nonceBytes);
      const ciphertext = aesGcmSeal(this.#encryptionKey, nonce, encodeCbor(group), emptyAssociatedData);
      return segments.add(this.#token, concatBytes(nonce, ciphertext));
    };
    this.#wholeStep = undefined;
    this.#segmentWrite = Promise.all(splitBySize(steps, Math.min(backlogBytesMax, recordBytesMax / 2)).map(add))
      .then(
        () => {
          this.#steps.splice(0, steps.length);
          this.#isFailing = false;
        },
        (error: unknown) => {
          this.#steps.splice(0, steps.length - newestWithin(steps, keptBytesMax).length);
          this.#isFailing = true;
          onFailure(error);
        },
      )
      .finally(() => {
        this.#segmentWrite = undefined;
      });
    return this.#segmentWrite;
  }

  /** Leaves the steps out of the current commit to free space for the state. Returns false if there are none. */
  omitSteps(): boolean {
    this.#recordBytesMax = 0;
    return this.#steps.length > 0;
  }

  deleteSegments(): void {
    // A failure can be ignored: without the record's key, the remaining segments are unreadable, and they expire.
    this.segmentDeletion = this.#options.segments.removeAll(this.#token).catch(() => undefined);
  }

  #copyEvent(event: AnyEventObject): Pick<Step, 'event' | 'exactEvent'> {
    const { plain, exact, isCut } = copyFields(this.#sanitize(withStorableError(event), 'event'), eventBytesMax);
    return { event: { ...plain, type: event.type, ...(isCut && { cut: true }) }, exactEvent: exact };
  }

  /**
   * Applies the user's `sanitize`. If that throws, the step records the error, because the event has already taken
   * effect.
   */
  #sanitize(value: Fields, kind: 'event' | 'context'): Fields {
    const { sanitize = identitySanitizer } = this.#options;
    try {
      return (sanitize(value, kind) ?? {}) as Fields;
    } catch (error) {
      return { sanitizeError: redactedErrorText(error) };
    }
  }

  /** Numbers, encodes and appends a step. `view` is the resulting state, which a failed event does not have. */
  #addStep(step: Omit<Step, 'number' | 'atMs'>, view?: MachineView): void {
    const number = this.#nextStepNumber++;
    const { exactEvent, exactFields, ...jsonFields } = {
      ...step,
      number,
      atMs: Math.round(this.#options.clock.now()),
      ...(view && this.#diffState(view)),
    };
    const exact = { ...(exactEvent && { exactEvent }), ...(exactFields && { exactFields }) };
    // The copy keeps a step from retaining its whole slab.
    const plainBytes = encodeIfPlain({ ...jsonFields, ...exact })?.slice();
    this.#steps.push(plainBytes ?? encodeCbor({ ...JSON.parse(JSON.stringify(jsonFields)), ...exact }));
    this.isChanged = true;
  }

  /** Returns a step's state and its context changes, and makes this context the base for the next step. */
  #diffState({ context, status, tags, value }: MachineView): Partial<Step> {
    const { definition, clock, historyMs } = this.#options;
    const { except = [] } = definition.durable ?? {};
    const currentContext = (context ?? {}) as Fields;
    if (this.#wholeStep?.hasMoved && clock.elapsed() > this.#wholeStep.usableUntilMs) this.#wholeStep = undefined;
    const previous = this.#wholeStep && this.#lastContext;
    this.#wholeStep ??= { usableUntilMs: clock.elapsed() + carryOverMsOf(historyMs), commitCount: 0, hasMoved: false };
    const previousChecksums = this.#lastChecksums;
    const storedFields = Object.entries(currentContext).filter(([field]) => !except.includes(field));
    this.#lastContext = { ...currentContext };
    this.#lastChecksums = Object.fromEntries(storedFields.map(([field, part]) => [field, checksumOf(part)]));
    const sanitizedContext = this.#sanitize(currentContext, 'context');
    const changedFields = Object.keys(sanitizedContext).filter(
      (field) =>
        !except.includes(field) &&
        (previous === undefined ||
          !Object.is(currentContext[field], previous[field]) ||
          this.#lastChecksums[field] !== previousChecksums[field] ||
          !Object.hasOwn(previous, field)),
    );
    const removedFields = Object.keys(previous ?? {}).filter((field) => !Object.hasOwn(currentContext, field));
    const fields = Object.fromEntries(changedFields.map((field) => [field, sanitizedContext[field]]));
    const { plain, exact, isCut } = copyFields(fields, contextBytesMax);
    return {
      state: { value, tags: [...tags], status },
      fields: plain,
      exactFields: exact,
      ...(previous === undefined && { isWhole: true }),
      ...(removedFields.length > 0 && { gone: removedFields }),
      ...(isCut && { isCut }),
    };
  }
}

/**
 * Copies an event or a context. `plain` is a lossy copy for display. `exact` holds lossless copies of the fields that
 * differ in `plain`, except those that are unstorable or too large.
 */
const copyFields = (fields: Fields, limit: number): { plain: Fields; exact?: Uint8Array; isCut: boolean } => {
  const { value, isCut } = toBoundedPlainData(fields, limit);
  const plain = value as Fields;
  if (isCut) return { plain, isCut };
  const exactFields = Object.keys(plain ?? {}).flatMap((name) => {
    // Fast path: most fields are plain data, whose copy is already exact.
    if (isExactCopy(plain[name], fields[name])) return [];
    const entry = { [name]: fields[name] };
    if (!isStorable(entry) || !Object.hasOwn(fields, name)) return [];
    const encoded = withoutCredentials(encodeValue(entry, name));
    return isDeepStrictEqual(encoded, JSON.parse(JSON.stringify({ [name]: plain[name] }))) ? [] : [encoded];
  });
  if (exactFields.length === 0) return { plain, isCut };
  const exact = encodeCbor(exactFields);
  return exact.length > limit ? { plain, isCut: true } : { plain, exact, isCut };
};

/** Reveals a change that an action has made in place, without keeping a copy of the object. */
const checksumOf = (value: unknown): number | undefined => {
  if (typeof value !== 'object') return undefined;
  const plainBytes = encodeIfPlain(value);
  if (plainBytes !== undefined) return crcOf(plainBytes);
  const storable = withoutLiveRefs(value);
  return isStorable(storable) ? crcOf(encodeCbor(encodeValue(storable, ''))) : undefined;
};

const isExactCopy = (copy: unknown, value: unknown): boolean => {
  const bytes = encodeIfPlain(value);
  return bytes !== undefined && (copy === value || isDeepStrictEqual(bytes, encodeIfPlain(copy)));
};

/**
 * Redacts recognisable credentials in all strings, because a history retains values after the state has dropped them.
 */
const withoutCredentials = (encoded: unknown): unknown => {
  if (typeof encoded === 'string') return withoutSecrets(encoded);
  if (typeof encoded !== 'object' || encoded === null || isBytes(encoded)) return encoded;
  if (Array.isArray(encoded)) return encoded.map(withoutCredentials);
  return Object.fromEntries(Object.entries(encoded).map(([name, part]) => [name, withoutCredentials(part)]));
};

/**
 * Whether there are enough steps for a segment. The largest step's size is ignored, because the first step holds the
 * whole context, and could otherwise fill every segment on its own.
 */
const hasEnoughStepsForSegment = (steps: readonly Uint8Array[]): boolean =>
  steps.length >= segmentStepsMax ||
  totalBytes(steps) - Math.max(0, ...steps.map(({ length }) => length)) >= segmentBytesMax;

const identitySanitizer: SanitizeHistory = (value) => value;
const totalBytes = (steps: readonly Uint8Array[]): number => steps.reduce((sum, { length }) => sum + length, 0);

const newestWithin = (steps: readonly Uint8Array[], bytesMax: number): readonly Uint8Array[] => {
  let bytes = 0;
  const lastOmittedIndex = steps.findLastIndex(({ length }) => {
    bytes += length;
    return bytes > bytesMax;
  });
  return steps.slice(lastOmittedIndex + 1);
};

/** Splits the steps into groups of at most this size. A larger step gets a group of its own. */
const splitBySize = (steps: readonly Uint8Array[], bytesMax: number): readonly Uint8Array[][] => {
  const groups: Uint8Array[][] = [];
  let freeBytes = 0;
  for (const step of steps) {
    if (step.length > freeBytes) {
      groups.push([]);
      freeBytes = bytesMax;
    }
    groups.at(-1)?.push(step);
    freeBytes -= step.length;
  }
  return groups;
};
