/** Runs the production blob store on an in-memory JetStream stream with a size limit, behind a simulated wire. */
import {
  JetStreamApiCodes,
  JetStreamApiError,
  type JetStreamPublishOptions,
  type StreamInfo,
} from '@nats-io/jetstream';
import { fromUtf8, utf8 } from '../../../protocol/bytes.ts';
import type { Coordinator } from '../../../replication/server/coordinator.ts';
import { rethrowWithAdvice } from '../../../replication/server/explain.ts';
import { type BlobStoreHandles, type InfoOptions, NatsBlobStore } from '../../../replication/server/natsBlobStore.ts';
import type { SimulatedWire } from './simulatedWire.ts';

interface Message {
  readonly seq: number;
  readonly subject: string;
  readonly data: Uint8Array;
  readonly time: Date;
  json(): unknown;
}

interface Query {
  readonly seq?: number;
  readonly last_by_subj?: string;
  readonly next_by_subj?: string;
}

const insufficientResourcesCode = 10_023;

export class ObjectStream {
  bytesMax = Number.POSITIVE_INFINITY;
  now = (): number => 0;
  /** Called before a write is refused for lack of space. */
  onFull: (() => void) | undefined;
  #messages: Message[] = [];
  #lastSeq = 0;

  get bytes(): number {
    return this.#messages.reduce((sum, { data }) => sum + data.length, 0);
  }

  publish(subject: string, data: Uint8Array, { expect, headers }: Partial<JetStreamPublishOptions> = {}) {
    const previousSeq = this.get({ last_by_subj: subject })?.seq ?? 0;
    if (this.bytes + data.length > this.bytesMax) {
      this.onFull?.();
      throw new JetStreamApiError({
        code: 503,
        err_code: insufficientResourcesCode,
        description: 'insufficient resources',
      });
    }
    if ((expect?.lastSubjectSequence ?? previousSeq) !== previousSeq)
      throw new JetStreamApiError({
        code: 400,
        err_code: JetStreamApiCodes.StreamWrongLastSequence,
        description: 'wrong last sequence',
      });
    if (headers?.has('Nats-Rollup')) this.delete(previousSeq);
    const seq = ++this.#lastSeq;
    this.#messages.push({ seq, subject, data, time: new Date(this.now()), json: () => JSON.parse(fromUtf8(data)) });
    return { seq };
  }

  get({ last_by_subj: last, next_by_subj: next, seq = 0 }: Query): Message | null {
    if (last !== undefined) return this.#messages.findLast(({ subject }) => subject === last) ?? null;
    const matches = (message: Message) =>
      next === undefined ? message.seq === seq : message.seq >= seq && message.subject === next;
    return this.#messages.find(matches) ?? null;
  }

  delete(seq: number): boolean {
    const count = this.#messages.length;
    this.#messages = this.#messages.filter((message) => message.seq !== seq);
    return this.#messages.length < count;
  }

  info(filter = '>'): StreamInfo {
    const subjects: Record<string, number> = {};
    for (const { subject } of this.#messages)
      if (subject.startsWith(filter.replace('>', ''))) subjects[subject] = (subjects[subject] ?? 0) + 1;
    return { state: { subjects, last_seq: this.#lastSeq } } as StreamInfo;
  }
}

export class SimulatedBlobStore extends NatsBlobStore {
  readonly #objects: ObjectStream;
  readonly #wire: SimulatedWire;
  readonly #isUp: () => boolean;

  constructor(objects: ObjectStream, wire: SimulatedWire, isUp = () => true) {
    super('replication-files', wire.link);
    this.#objects = objects;
    this.#wire = wire;
    this.#isUp = isUp;
  }

  protected async getHandles(): Promise<BlobStoreHandles> {
    if (!this.#isUp()) throw new Error('the server is unreachable');
    const getMessage = (_stream: string, query: Query) =>
      this.#wire.request(
        0,
        () => this.#objects.get(query),
        (message) => message?.data.length ?? 0,
      );
    const deleteMessage = (_stream: string, seq: number) => this.#wire.request(0, () => this.#objects.delete(seq));
    const publish = (subject: string, payload: Uint8Array | string, options?: JetStreamPublishOptions) => {
      const data = typeof payload === 'string' ? utf8(payload) : new Uint8Array(payload);
      return this.#wire.request(data.length, () => this.#objects.publish(subject, data, options));
    };
    const manager = { streams: { getMessage, deleteMessage }, direct: { getMessage } };
    return { connection: {}, js: { publish }, manager } as unknown as BlobStoreHandles;
  }

  protected fetchStreamInfo(_stream: string, options?: InfoOptions): Promise<StreamInfo> {
    return this.#wire.request(0, () => this.#objects.info(options?.subjects_filter));
  }

  protected rethrowExplained(error: unknown): Promise<never> {
    return rethrowWithAdvice(error, undefined);
  }

  /** Returns a coordinator that keeps its blobs in this store. */
  attachTo(coordinator: Coordinator): Coordinator {
    return {
      ...coordinator,
      watch: (listener, onAnnouncement) => {
        this.#wire.onBreak = () => listener('disconnected');
        return coordinator.watch(listener, onAnnouncement);
      },
      touchBlob: this.touchBlob.bind(this),
      listBlobs: this.listBlobs.bind(this),
      blobRevision: this.blobRevision.bind(this),
      removeBlob: this.removeBlob.bind(this),
      storeBlob: this.storeBlob.bind(this),
      loadBlob: this.loadBlob.bind(this),
      countNewBytes: this.countNewBytes.bind(this),
      abandonUploads: this.abandonUploads.bind(this),
      listOrphanedUploads: this.listOrphanedUploads.bind(this),
      removeOrphanedUploads: this.removeOrphanedUploads.bind(this),
    };
  }
}
