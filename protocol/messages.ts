/**
 * The types, limits and field layouts of the signed binary messages between nodes (docs/wire.md): time beacons, leader
 * election, token revocations (gossip), clock synchronisation and presence. Byte fields of a decoded message are views
 * of the input, so the caller must not modify that buffer afterwards.
 *
 * Each message is a type-length-value (TLV) record. A layout lists its fields in wire order, and drives both encoding
 * and decoding. In this file, `macField` is a MAC address and `mat` is an admission token.
 *
 * An epoch is a numbered interval of cluster time, and `deltaTMs` is its length. The cluster head is the leader. A
 * feature configuration tells nodes how to measure the radio channel, and its pilot plan when to send reference
 * signals.
 */
import { fromUtf8, sortsAfter, utf8 } from './bytes.ts';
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

/** The largest UDP payload that Ethernet carries without fragmentation: 1500 − 20 (IP) − 8 (UDP). */
export const beaconBytesMax = 1472;
/** These limits on variable-length fields keep a beacon within one datagram. */
const pilotSlotsMax = 256;
const trainingPatternBytesMax = 512;
export const signatureBytes = 64;
/** Maximum number of revocations in one GOSSIP message. Longer lists are split across messages. */
export const gossipEntriesMax = 256;
/** Maximum number of validators that can sign a token, because validator ranks are stored in one byte. */
const issuersMax = 255;
const regionNameBytesMax = 32;
/** Maximum number of members that one PRESENCE message reports as missing. */
export const missingMembersMax = 32;

// ── Field types ──

/** The writer for all messages. Sharing its buffer saves allocations, and is safe because encoding is synchronous. */
export const writer = new WireWriter();

/** Reads and writes one field. `name` is its name in docs/wire.md, and `parent` is the object that contains it. */
interface Field<T> {
  read(reader: WireReader, name: string, parent: object): T;
  write(value: T, name: string, parent: object): void;
}

const numberField = (kind: 'u8' | 'u16' | 'u32' | 'u64' | 'f64'): Field<number> => ({
  read: (reader, name) => reader[kind](name),
  write: (value, name) => writer[kind](value, name),
});
const u8 = numberField('u8');
const u16 = numberField('u16');
const u32 = numberField('u32');
const u64 = numberField('u64');
const f64 = numberField('f64');

const bytesField = (size: number): Field<Uint8Array> => ({
  read: (reader, name) => reader.bytes(size, name),
  write: (value, name) => writer.bytes(value, size, name),
});
const macField = bytesField(6);

/** A count of the items or bytes that follow, up to `max`. */
const countField = (kind: Field<number>, max: number): Field<number> => ({
  read: (reader, name, parent) => {
    const position = reader.offset;
    const count = kind.read(reader, name, parent);
    if (count > max) throw reader.error('WIRE_FIELD', name, position, `${count}, more than ${max}`);
    return count;
  },
  write: (value, name, parent) => {
    writer.require(value <= max, name, `${value}, more than ${max}`);
    kind.write(value, name, parent);
  },
});

/** Length-prefixed bytes. `countName` is the name of the length field. */
const sizedBytes = (size: Field<number>, countName: string): Field<Uint8Array> => ({
  read: (reader, name, parent) => reader.bytes(size.read(reader, countName, parent), name),
  write: (value, name, parent) => {
    size.write(value.length, countName, parent);
    writer.bytes(value, value.length, name);
  },
});

const regionBytes = sizedBytes(countField(u8, regionNameBytesMax), 'r');
const regionField: Field<string> = {
  read: (reader, name, parent) => {
    const text = regionBytes.read(reader, name, parent);
    try {
      return fromUtf8(text);
    } catch {
      throw reader.error('WIRE_FIELD', name, reader.offset - text.length, 'not UTF-8');
    }
  },
  write: (value, name, parent) => regionBytes.write(utf8(value), name, parent),
};

/** A count-prefixed list. `validateItem` validates each item against the previous one. */
const listField = <T>(
  length: Field<number>,
  item: Field<T>,
  validateItem: (element: T, previous: T | undefined, parent: object) => string | undefined = () => undefined,
): Field<readonly T[]> => ({
  read: (reader, name, parent) => {
    const items: T[] = [];
    for (let remaining = length.read(reader, 'n', parent); remaining > 0; remaining--) {
      const position = reader.offset;
      const element = item.read(reader, name, parent);
      const fault = validateItem(element, items.at(-1), parent);
      if (fault !== undefined) throw reader.error('WIRE_FIELD', name, position, fault);
      items.push(element);
    }
    return items;
  },
  write: (items, name, parent) => {
    length.write(items.length, 'n', parent);
    items.forEach((element, position) => {
      const fault = validateItem(element, items[position - 1], parent);
      writer.require(fault === undefined, name, fault ?? '');
      item.write(element, name, parent);
    });
  },
});

const macListField = (max: number): Field<readonly Uint8Array[]> =>
  listField(countField(u8, max), macField, (element, previous) =>
    sortsAfter(element, previous) ? undefined : 'not ascending',
  );

const pilotSlotsField = listField(countField(u16, pilotSlotsMax), u16, (slot, previous = -1, plan) => {
  const { slotsPerFrame } = plan as { readonly slotsPerFrame: number };
  if (slot <= previous) return `slot ${slot} follows slot ${previous}: not ascending`;
  return slot < slotsPerFrame ? undefined : `slot ${slot} is out of range for a ${slotsPerFrame}-slot frame`;
});

/** An object's fields in wire order, each with its name in docs/wire.md. */
type Layout = Readonly<Record<string, readonly [name: string, field: Field<unknown>]>>;
type FieldsOf<L extends Layout> = { readonly [K in keyof L]: L[K][1] extends Field<infer T> ? T : never };

const readFields = <L extends Layout>(reader: WireReader, layout: L, target: object = {}): FieldsOf<L> => {
  const values = target as Record<string, unknown>;
  for (const key in layout) {
    const [name, field] = layout[key] as Layout[string];
    values[key] = field.read(reader, name, target);
  }
  return target as FieldsOf<L>;
};

export const writeFields = <L extends Layout>(value: FieldsOf<L>, layout: L): void => {
  for (const key in layout) {
    const [name, field] = layout[key] as Layout[string];
    field.write(value[key], name, value);
  }
};

/** An object encoded as a nested TLV. */
const nestedField = <L extends Layout>(type: number, layout: L): Field<FieldsOf<L>> => ({
  read: (reader, name) => {
    const outerEnd = reader.open(type, name);
    const value = readFields(reader, layout);
    reader.close(outerEnd);
    return value;
  },
  write: (value, name) => {
    const start = writer.open(type, name);
    writeFields(value, layout);
    writer.close(start);
  },
});

// ── The messages ────────────────────────────────────────────────────────────

const pilotPlan = nestedField(nestedTypes.pilotPlan, {
  frameDurationMs: ['frame_duration_ms', u32],
  slotsPerFrame: ['slots_per_frame', u16],
  /** The slots are strictly ascending and less than `slotsPerFrame`. */
  pilotSlots: ['slot', pilotSlotsField],
  trainingPattern: ['training_pattern', sizedBytes(countField(u16, trainingPatternBytesMax), 'm')],
});
export type PilotPlan = ReturnType<typeof pilotPlan.read>;

/** The fields covered by a feature configuration's digest. */
export const digestInputFields = {
  version: ['version', u32],
  configId: ['config_id', bytesField(16)],
  pilotPlan: ['pilot_plan', pilotPlan],
  measurementWindowMs: ['measurement_window_ms', u32],
  sampleCount: ['sample_count', u16],
  subcarrierSeed: ['subcarrier_seed', bytesField(8)],
  subcarrierCount: ['subcarrier_count', u16],
  quantizationAlpha: ['quantization_alpha', f64],
} as const satisfies Layout;
export const featureConfigFieldName = 'feature_config';
export const featureConfig = nestedField(nestedTypes.featureConfig, {
  ...digestInputFields,
  /** The SHA-256 of the fields above (`featureConfigDigest`). */
  digest: ['digest', bytesField(32)],
});
export type FeatureConfig = ReturnType<typeof featureConfig.read>;

/** A beacon carries the signed cluster time. All times are cluster time in Unix milliseconds. */
const beaconBody = {
  epoch: ['epoch', u32],
  timestampMs: ['timestamp', u64],
  deltaTMs: ['delta_t', u32],
  /** The MAC address of the leader, which signs the beacon. */
  clusterHead: ['cluster_head_id', macField],
  beaconSeq: ['beacon_seq', u32],
  featureConfig: [featureConfigFieldName, featureConfig],
} as const satisfies Layout;
/** These beacon fields are in a nested TLV at the end of the beacon. */
const beaconExtensionFields = { term: ['term', u32], epochStartMs: ['epoch_start', u64] } as const satisfies Layout;

/** The fields of a signed message. */
export interface Signed {
  /** The 64-byte Ed25519 signature. */
  readonly signature: Uint8Array;
  /** The encoded message with header and signature, which `verifyMessage` checks. */
  readonly bytes: Uint8Array;
}

/** The content of a beacon, without its signature. */
export type BeaconFields = {
  /** Identifies the kind of message. */
  readonly type: 'beacon';
} & FieldsOf<typeof beaconBody> &
  FieldsOf<typeof beaconExtensionFields>;
export type Beacon = BeaconFields & Signed;

/** A complete beacon, with its own signature, embedded in another message. */
const embeddedBeacon: Field<Beacon> = {
  read: (reader, name) => {
    const start = reader.offset;
    const outerEnd = reader.open(messageTypes.beacon, name);
    const beacon = readSigned(reader, 'beacon', start) as Beacon;
    reader.close(outerEnd);
    return beacon;
  },
  write: (beacon, name) => {
    const start = writer.open(messageTypes.beacon, name);
    writeBody(beacon);
    writer.bytes(beacon.signature, signatureBytes, 'signature');
    writer.close(start);
  },
};

/** A revoked token. The entry is deleted once no verifier accepts its epoch. */
const revocationLayout = { matId: ['mat_id', bytesField(16)], epoch: ['mat_epoch', u32] } as const satisfies Layout;
export type Revocation = FieldsOf<typeof revocationLayout>;
const revocationsField = listField<Revocation>(countField(u16, gossipEntriesMax), {
  read: (reader) => readFields(reader, revocationLayout),
  write: (value) => writeFields(value, revocationLayout),
});

/** `from` is the MAC address of the sender, which signs the message. */
const candidateFields = {
  from: ['from', macField],
  term: ['term', u32],
  uptimeS: ['uptime_s', u32],
  rttMs: ['rtt_ms', u16],
} as const satisfies Layout;

const bodyLayouts = {
  beacon: beaconBody,
  election: candidateFields,
  answer: candidateFields,
  coordinator: { clusterHead: ['cluster_head', macField], term: ['term', u32] },
  heartbeat: { from: ['from', macField], term: ['term', u32], seq: ['seq', u32], timestampMs: ['timestamp', u64] },
  gossip: {
    from: ['from', macField],
    /** Increases with every revocation that the sender learns. */
    version: ['version', u32],
    revocations: ['revocations', revocationsField],
    epoch: ['epoch', u32],
    /** Number of valid tokens that the sender has issued. */
    matCount: ['mat_count', u32],
  },
  /** A hash of the revocations that the sender knows. A receiver with the same hash needs no entries. */
  gossip_digest: {
    from: ['from', macField],
    version: ['version', u32],
    count: ['count', u32],
    /** The SHA-256 of the sender's revocations (`revocationsHash`). */
    setHash: ['set_hash', bytesField(32)],
    epoch: ['epoch', u32],
  },
  sync_request: {
    from: ['from', macField],
    epoch: ['epoch', u32],
    nonce: ['nonce', bytesField(16)],
    /** The sender's local time when it sent the request. */
    timestampMs: ['timestamp', u64],
  },
  sync_reply: {
    from: ['from', macField],
    nonce: ['nonce', bytesField(16)],
    requestTimestampMs: ['request_timestamp', u64],
    /** The cluster time at which the request arrived. The beacon's timestamp is the time of the reply. */
    receiveTimeMs: ['receive_time', u64],
    beacon: ['beacon', embeddedBeacon],
  },
  /** An admission token. It is signed with the group key rather than a member key. */
  mat: {
    /** The MAC addresses of the validators that signed. */
    issuers: ['issuer', macListField(issuersMax)],
    devicePseudonym: ['device_pseudonym', bytesField(12)],
    epoch: ['epoch', u32],
    ttlMs: ['ttl_ms', u32],
    region: ['region', regionField],
    matId: ['mat_id', bytesField(16)],
    issuedAtMs: ['issued_at', u64],
  },
  /**
   * A member's heartbeat. It is sent periodically, and immediately when the sender finds that other members are
   * missing.
   */
  presence: {
    from: ['from', macField],
    /** Increases with each message from a sender, even across restarts. */
    count: ['count', u64],
    timestampMs: ['timestamp', u64],
    /** The sender's maximum event-loop lag since its last message. */
    lateMs: ['late_ms', u32],
    /**
     * The MAC addresses of members that have just become unreachable for the sender. This is only a hint, which
     * receivers verify themselves. A device lists itself to request a ping.
     */
    missing: ['missing', macListField(missingMembersMax)],
  },
} as const satisfies Readonly<Record<MessageName, Layout>>;

type Body<M extends MessageName> = M extends 'beacon'
  ? BeaconFields
  : { readonly type: M } & FieldsOf<(typeof bodyLayouts)[M]>;
/** A message before signing, discriminated by `type`. */
export type UnsignedMessage = { [M in MessageName]: Body<M> }[MessageName];
/** Any signed binary message, whether it is sent over NATS or UDP. */
export type RadioMessage = { [M in MessageName]: Body<M> & Signed }[MessageName];

export type ElectionMessage = Body<'election'> & Signed;
export type ElectionAnswer = Body<'answer'> & Signed;
export type CoordinatorMessage = Body<'coordinator'> & Signed;
export type Heartbeat = Body<'heartbeat'> & Signed;
export type Gossip = Body<'gossip'> & Signed;
export type GossipDigest = Body<'gossip_digest'> & Signed;
/** An admission token (MAT) without its signature. */
export type MatFields = Body<'mat'>;
/** A signed admission token (MAT). */
export type Mat = MatFields & Signed;

export const writeBody = (message: UnsignedMessage): void => {
  writeFields(message as UnsignedMessage & Readonly<Record<string, unknown>>, bodyLayouts[message.type] as Layout);
  if (message.type !== 'beacon') return;
  const start = writer.open(nestedTypes.beaconExtension, 'beacon_ext');
  writeFields(message, beaconExtensionFields);
  writer.close(start);
};

/** Reads the body and signature of a message whose header is at `start`. */
export const readSigned = (reader: WireReader, type: MessageName, start: number): RadioMessage => {
  if (type === 'beacon') reader.requireSize(start, beaconBytesMax);
  const message = readFields(reader, bodyLayouts[type] as Layout, { type });
  if (type === 'beacon') {
    const outerEnd = reader.open(nestedTypes.beaconExtension, 'beacon_ext');
    readFields(reader, beaconExtensionFields, message);
    reader.close(outerEnd);
  }
  const signature = reader.bytes(signatureBytes, 'signature');
  return Object.assign(message, { signature, bytes: reader.view(start, reader.offset) }) as unknown as RadioMessage;
};

// ── Election terms ──────────────────────────────────────────────────────────

/** A term is the u32 value round · 256 + candidate rank, so two validators never claim the same term. */
const roundMax = 2 ** 24 - 1;
export const rankMax = 255;

/** A round or rank does not fit in a term. `details.field` identifies which. */
export class TermError extends IsochronError {
  constructor(field: 'round' | 'rank' | 'term', value: number, max: number) {
    super('TERM_OUT_OF_RANGE', 400, `${field}: ${value} is not an integer in 0…${max}`, { details: { field } });
  }
}

const requireInRange = (field: 'round' | 'rank' | 'term', value: number, max: number): number => {
  if (!(Number.isInteger(value) && value >= 0 && value <= max)) throw new TermError(field, value, max);
  return value;
};

/**
 * Encodes an election round and a validator's rank as a term.
 * @throws TermError
 */
export const termOf = (round: number, rank: number): number =>
  requireInRange('round', round, roundMax) * 256 + requireInRange('rank', rank, rankMax);

/**
 * Extracts the election round from a term.
 * @throws TermError
 */
export const roundOf = (term: number): number => Math.floor(requireInRange('term', term, 0xffff_ffff) / 256);

/**
 * Extracts the candidate's rank from a term.
 * @throws TermError
 */
export const rankOf = (term: number): number => requireInRange('term', term, 0xffff_ffff) % 256;

/** Returns this validator's term for the next round. */
export const nextTerm = ({ term, rank }: { readonly term: number; readonly rank: number }): number =>
  termOf(roundOf(term) + 1, rank);
