/**
 * The radio messages (docs/wire.md): their types, limits and fields. Byte fields of a decoded message are views of the
 * input, so the caller must not change that buffer afterwards.
 */
import { fromUtf8, isAfter, utf8 } from './bytes.ts';
import { IsochronError } from './errors.ts';
import { type WireReader, WireWriter } from './tlv.ts';

/** TLV types of whole messages. */
export const messageTypes = {
  beacon: 0x01,
  election: 0x10,
  answer: 0x11,
  coordinator: 0x12,
  heartbeat: 0x13,
  gossip: 0x20,
  gossip_digest: 0x21,
  sync_request: 0x30,
  sync_reply: 0x31,
  mat: 0x40,
  presence: 0x50,
} as const;
export type MessageName = keyof typeof messageTypes;

/** TLV types that occur only inside messages. */
export const nestedTypes = { featureConfig: 0x02, pilotPlan: 0x03, beaconExtension: 0x04 } as const;

/** One UDP datagram on Ethernet without fragments: 1500 − 20 (IP) − 8 (UDP). */
export const beaconBytesMax = 1472;
/** Limits of the variable fields keep a beacon within one datagram. */
export const pilotSlotsMax = 256;
export const trainingPatternBytesMax = 512;
export const signatureBytes = 64;
/** Most revocations in one GOSSIP message; more are sent in several. */
export const gossipEntriesMax = 256;
/** Ranks are u8, so there are never more validators. */
export const issuersMax = 255;
export const regionBytesMax = 32;
/** Most members that one PRESENCE message calls missing. */
export const missingMax = 32;

// ── Kinds of fields ─────────────────────────────────────────────────────────

/** One shared buffer saves allocations. It is safe, because encoding is synchronous and never nested. */
export const writer = new WireWriter();

/** Reads and writes one field. `name` is that of docs/wire.md, `owner` the object that has the field. */
interface Field<T> {
  read(reader: WireReader, name: string, owner: object): T;
  write(value: T, name: string, owner: object): void;
}

const number = (kind: 'u8' | 'u16' | 'u32' | 'u64' | 'f64'): Field<number> => ({
  read: (reader, name) => reader[kind](name),
  write: (value, name) => writer[kind](value, name),
});
const u8 = number('u8');
const u16 = number('u16');
const u32 = number('u32');
const u64 = number('u64');
const f64 = number('f64');

const bytes = (size: number): Field<Uint8Array> => ({
  read: (reader, name) => reader.bytes(size, name),
  write: (value, name) => writer.bytes(value, size, name),
});
const mac = bytes(6);

/** The number of items or bytes that follow, at most `max`. */
const count = (kind: Field<number>, max: number): Field<number> => ({
  read: (reader, name, owner) => {
    const at = reader.offset;
    const found = kind.read(reader, name, owner);
    if (found > max) throw reader.error('WIRE_FIELD', name, at, `${found}, more than ${max}`);
    return found;
  },
  write: (value, name, owner) => {
    writer.require(value <= max, name, `${value}, more than ${max}`);
    kind.write(value, name, owner);
  },
});

/** Bytes after their number, which is called `countName`. */
const sized = (size: Field<number>, countName: string): Field<Uint8Array> => ({
  read: (reader, name, owner) => reader.bytes(size.read(reader, countName, owner), name),
  write: (value, name, owner) => {
    size.write(value.length, countName, owner);
    writer.bytes(value, value.length, name);
  },
});

const regionBytes = sized(count(u8, regionBytesMax), 'r');
const region: Field<string> = {
  read: (reader, name, owner) => {
    const text = regionBytes.read(reader, name, owner);
    try {
      return fromUtf8(text);
    } catch {
      throw reader.error('WIRE_FIELD', name, reader.offset - text.length, 'not UTF-8');
    }
  },
  write: (value, name, owner) => regionBytes.write(utf8(value), name, owner),
};

/** Items after their number. `faultOf` says what is wrong with an item after the one before it. */
const list = <T>(
  length: Field<number>,
  item: Field<T>,
  faultOf: (one: T, previous: T | undefined, owner: object) => string | undefined = () => undefined,
): Field<readonly T[]> => ({
  read: (reader, name, owner) => {
    const items: T[] = [];
    for (let left = length.read(reader, 'n', owner); left > 0; left--) {
      const at = reader.offset;
      const one = item.read(reader, name, owner);
      const fault = faultOf(one, items.at(-1), owner);
      if (fault !== undefined) throw reader.error('WIRE_FIELD', name, at, fault);
      items.push(one);
    }
    return items;
  },
  write: (items, name, owner) => {
    length.write(items.length, 'n', owner);
    items.forEach((one, at) => {
      const fault = faultOf(one, items[at - 1], owner);
      writer.require(fault === undefined, name, fault ?? '');
      item.write(one, name, owner);
    });
  },
});

const macs = (max: number): Field<readonly Uint8Array[]> =>
  list(count(u8, max), mac, (one, previous) => (isAfter(one, previous) ? undefined : 'not ascending'));

const slots = list(count(u16, pilotSlotsMax), u16, (slot, previous = -1, plan) => {
  const { slotsPerFrame } = plan as { readonly slotsPerFrame: number };
  if (slot <= previous) return `slot ${slot} after ${previous}: not ascending`;
  return slot < slotsPerFrame ? undefined : `slot ${slot} of a frame of ${slotsPerFrame}`;
});

/** The fields of an object in their order on the wire, each with its name in docs/wire.md. */
type Layout = Readonly<Record<string, readonly [name: string, field: Field<unknown>]>>;
type FieldsOf<L extends Layout> = { readonly [K in keyof L]: L[K][1] extends Field<infer T> ? T : never };

export const readFields = <L extends Layout>(reader: WireReader, layout: L, into: object = {}): FieldsOf<L> => {
  const values = into as Record<string, unknown>;
  for (const key in layout) {
    const [name, field] = layout[key] as Layout[string];
    values[key] = field.read(reader, name, into);
  }
  return into as FieldsOf<L>;
};

export const writeFields = <L extends Layout>(value: FieldsOf<L>, layout: L): void => {
  for (const key in layout) {
    const [name, field] = layout[key] as Layout[string];
    field.write(value[key], name, value);
  }
};

/** An object in a TLV of its own. */
const nested = <L extends Layout>(type: number, layout: L): Field<FieldsOf<L>> => ({
  read: (reader, name) => {
    const outer = reader.open(type, name);
    const value = readFields(reader, layout);
    reader.close(outer);
    return value;
  },
  write: (value, name) => {
    const start = writer.open(type, name);
    writeFields(value, layout);
    writer.close(start);
  },
});

// ── The messages ────────────────────────────────────────────────────────────

const pilotPlan = nested(nestedTypes.pilotPlan, {
  frameDurationMs: ['frame_duration_ms', u32],
  slotsPerFrame: ['slots_per_frame', u16],
  /** Ascending, distinct, below `slotsPerFrame`. */
  pilotSlots: ['slot', slots],
  trainingPattern: ['training_pattern', sized(count(u16, trainingPatternBytesMax), 'm')],
});
export type PilotPlan = ReturnType<typeof pilotPlan.read>;

/** What the digest of a feature configuration is made of. */
export const digested = {
  version: ['version', u32],
  configId: ['config_id', bytes(16)],
  pilotPlan: ['pilot_plan', pilotPlan],
  measurementWindowMs: ['measurement_window_ms', u32],
  sampleCount: ['sample_count', u16],
  subcarrierSeed: ['subcarrier_seed', bytes(8)],
  subcarrierCount: ['subcarrier_count', u16],
  quantizationAlpha: ['quantization_alpha', f64],
} as const satisfies Layout;
export const configName = 'feature_config';
export const featureConfig = nested(nestedTypes.featureConfig, {
  ...digested,
  /** See `featureConfigDigest`. */
  digest: ['digest', bytes(32)],
});
export type FeatureConfig = ReturnType<typeof featureConfig.read>;

/** The signed time of the cluster. All times are cluster time, Unix ms. */
const beaconBody = {
  epoch: ['epoch', u32],
  timestampMs: ['timestamp', u64],
  deltaTMs: ['delta_t', u32],
  /** MAC of the head, which signs. */
  clusterHead: ['cluster_head_id', mac],
  beaconSeq: ['beacon_seq', u32],
  featureConfig: [configName, featureConfig],
} as const satisfies Layout;
/** These fields of a beacon are in a TLV of their own, which ends it. */
const extension = { term: ['term', u32], epochStartMs: ['epoch_start', u64] } as const satisfies Layout;

/** Fields that a message has once it is signed. */
export interface Signed {
  /** 64 bytes, Ed25519. */
  readonly signature: Uint8Array;
  /** The encoded message with header and signature, which `verifyMessage` checks. */
  readonly bytes: Uint8Array;
}
export type BeaconFields = { readonly type: 'beacon' } & FieldsOf<typeof beaconBody> & FieldsOf<typeof extension>;
export type Beacon = BeaconFields & Signed;

/** A whole beacon inside another message, with its own signature. */
const embeddedBeacon: Field<Beacon> = {
  read: (reader, name) => {
    const start = reader.offset;
    const outer = reader.open(messageTypes.beacon, name);
    const beacon = readSigned(reader, 'beacon', start) as Beacon;
    reader.close(outer);
    return beacon;
  },
  write: (beacon, name) => {
    const start = writer.open(messageTypes.beacon, name);
    writeBody(beacon);
    writer.bytes(beacon.signature, signatureBytes, 'signature');
    writer.close(start);
  },
};

/** A revoked token. It is deleted when no verifier accepts its epoch any more. */
const revocation = { matId: ['mat_id', bytes(16)], epoch: ['mat_epoch', u32] } as const satisfies Layout;
export type Revocation = FieldsOf<typeof revocation>;
const revocations = list<Revocation>(count(u16, gossipEntriesMax), {
  read: (reader) => readFields(reader, revocation),
  write: (value) => writeFields(value, revocation),
});

/** `from` is the MAC of the sender, who signs. */
const candidacy = {
  from: ['from', mac],
  term: ['term', u32],
  uptimeS: ['uptime_s', u32],
  rttMs: ['rtt_ms', u16],
} as const satisfies Layout;

const bodies = {
  beacon: beaconBody,
  election: candidacy,
  answer: candidacy,
  coordinator: { clusterHead: ['cluster_head', mac], term: ['term', u32] },
  heartbeat: { from: ['from', mac], term: ['term', u32], seq: ['seq', u32], timestampMs: ['timestamp', u64] },
  gossip: {
    from: ['from', mac],
    /** Increases with every revocation that the sender learns. */
    version: ['version', u32],
    revocations: ['revocations', revocations],
    epoch: ['epoch', u32],
    /** Number of valid tokens that the sender has issued. */
    matCount: ['mat_count', u32],
  },
  /** A hash of the revocations that the sender knows. A receiver with the same hash needs no entries. */
  gossip_digest: {
    from: ['from', mac],
    version: ['version', u32],
    count: ['count', u32],
    /** See `revocationsHash`. */
    setHash: ['set_hash', bytes(32)],
    epoch: ['epoch', u32],
  },
  sync_request: {
    from: ['from', mac],
    epoch: ['epoch', u32],
    nonce: ['nonce', bytes(16)],
    /** Local clock of the sender when it sent the request. */
    timestampMs: ['timestamp', u64],
  },
  sync_reply: {
    from: ['from', mac],
    nonce: ['nonce', bytes(16)],
    requestTimestampMs: ['request_timestamp', u64],
    /** Cluster time at which the request arrived; the beacon's timestamp is the time of the reply. */
    receiveTimeMs: ['receive_time', u64],
    beacon: ['beacon', embeddedBeacon],
  },
  /** An admission token, signed with the group key and not by a member. */
  mat: {
    /** MACs of the validators that signed. */
    issuers: ['issuer', macs(issuersMax)],
    devicePseudonym: ['device_pseudonym', bytes(12)],
    epoch: ['epoch', u32],
    ttlMs: ['ttl_ms', u32],
    region: ['region', region],
    matId: ['mat_id', bytes(16)],
    issuedAtMs: ['issued_at', u64],
  },
  /** A member is here. Its sender says it regularly, and at once when it finds that others are missing. */
  presence: {
    from: ['from', mac],
    /** Higher in each message of a sender, also after a restart. */
    count: ['count', u64],
    timestampMs: ['timestamp', u64],
    /** How late the event loop of the sender ran at most since its last message. */
    lateMs: ['late_ms', u32],
    /** MACs of members that the sender has just lost. A hint: receivers look for themselves. */
    missing: ['missing', macs(missingMax)],
  },
} as const satisfies Readonly<Record<MessageName, Layout>>;

type Body<M extends MessageName> = M extends 'beacon'
  ? BeaconFields
  : { readonly type: M } & FieldsOf<(typeof bodies)[M]>;
/** A message before it is signed; `type` distinguishes them. */
export type UnsignedMessage = { [M in MessageName]: Body<M> }[MessageName];
export type RadioMessage = { [M in MessageName]: Body<M> & Signed }[MessageName];

export type ElectionMessage = Body<'election'> & Signed;
export type ElectionAnswer = Body<'answer'> & Signed;
export type CoordinatorMessage = Body<'coordinator'> & Signed;
export type Heartbeat = Body<'heartbeat'> & Signed;
export type Gossip = Body<'gossip'> & Signed;
export type GossipDigest = Body<'gossip_digest'> & Signed;
export type MatFields = Body<'mat'>;
export type Mat = MatFields & Signed;
export type Presence = Body<'presence'> & Signed;

export const writeBody = (message: UnsignedMessage): void => {
  writeFields(message as UnsignedMessage & Readonly<Record<string, unknown>>, bodies[message.type] as Layout);
  if (message.type !== 'beacon') return;
  const start = writer.open(nestedTypes.beaconExtension, 'beacon_ext');
  writeFields(message, extension);
  writer.close(start);
};

/** Reads a message after its header, which begins at `start`. */
export const readSigned = (reader: WireReader, type: MessageName, start: number): RadioMessage => {
  if (type === 'beacon') reader.requireSize(start, beaconBytesMax);
  const message = readFields(reader, bodies[type] as Layout, { type });
  if (type === 'beacon') {
    const outer = reader.open(nestedTypes.beaconExtension, 'beacon_ext');
    readFields(reader, extension, message);
    reader.close(outer);
  }
  const signature = reader.bytes(signatureBytes, 'signature');
  return Object.assign(message, { signature, bytes: reader.view(start, reader.offset) }) as unknown as RadioMessage;
};

// ── Election terms ──────────────────────────────────────────────────────────

/** A term is round · 256 + rank of the candidate, so that two validators never claim the same one. It is u32 on the wire. */
const roundMax = 2 ** 24 - 1;
export const rankMax = 255;

/** A round or rank does not fit into a term. `details.field` names it. */
export class TermError extends IsochronError {
  constructor(field: 'round' | 'rank' | 'term', value: number, max: number) {
    super('TERM_OUT_OF_RANGE', 400, `${field}: ${value} is not an integer in 0…${max}`, { details: { field } });
  }
}

const checked = (field: 'round' | 'rank' | 'term', value: number, max: number): number => {
  if (!(Number.isInteger(value) && value >= 0 && value <= max)) throw new TermError(field, value, max);
  return value;
};

/** @throws TermError */
export const termOf = (round: number, rank: number): number =>
  checked('round', round, roundMax) * 256 + checked('rank', rank, rankMax);

/** @throws TermError */
export const roundOf = (term: number): number => Math.floor(checked('term', term, 0xffff_ffff) / 256);

/** @throws TermError */
export const rankOf = (term: number): number => checked('term', term, 0xffff_ffff) % 256;

/** The term of this validator in the next round. */
export const nextTerm = ({ term, rank }: { readonly term: number; readonly rank: number }): number =>
  termOf(roundOf(term) + 1, rank);
