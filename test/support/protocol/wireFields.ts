/** Converts the field names and values used in docs/wire.md to message objects. */
import { z } from 'zod';
import { fromHex } from '../../../protocol/bytes.ts';
import type { UnsignedMessage } from '../../../protocol/messages.ts';
import { decodeMessage } from '../../../protocol/wire.ts';

export const hex = z.string().transform((text) => fromHex(text));
export const u = z.int().nonnegative();

/** Fields whose name in the code is not just the camel-case form. */
const renamed: Readonly<Record<string, string>> = {
  timestamp: 'timestampMs',
  delta_t: 'deltaTMs',
  cluster_head_id: 'clusterHead',
  epoch_start: 'epochStartMs',
  slots: 'pilotSlots',
  mat_epoch: 'epoch',
  request_timestamp: 'requestTimestampMs',
  receive_time: 'receiveTimeMs',
  issued_at: 'issuedAtMs',
};

const convertField = (name: string, value: unknown): object => {
  if (name === 'beacon_ext') return fieldsOf(value);
  const key = renamed[name] ?? name.replace(/_(.)/g, (_, letter: string) => letter.toUpperCase());
  return { [key]: name === 'beacon' ? decodeMessage(fromHex(String(value))) : convertValue(name, value) };
};

const convertValue = (name: string, value: unknown): unknown => {
  if (typeof value === 'string') return name === 'region' ? value : fromHex(value);
  if (Array.isArray(value)) return value.map((item) => convertValue(name, item));
  return typeof value === 'object' ? fieldsOf(value) : value;
};

export const fieldsOf = (fields: unknown): object =>
  Object.assign({}, ...Object.entries(Object(fields)).map(([name, value]) => convertField(name, value)));

export const messageOf = (type: string, fields: unknown): UnsignedMessage =>
  ({ type, ...fieldsOf(fields) }) as UnsignedMessage;
