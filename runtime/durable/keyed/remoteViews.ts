/**
 * Encodes and decodes a keyed actor's view (its state as callers see it), so that it can be sent to another process.
 */
import type { AnyEventObject } from 'xstate';
import { decodeCborKeepingBigints, encodeCbor } from '../../../bus/codec.ts';
import { isBytes } from '../../../protocol/valueTypes.ts';
import { CborItem } from '../../../storage/cborItem.ts';
import type { AnyDefinition } from '../../core/definition/define.ts';
import { type Life, withLife } from '../../core/machine/life.ts';
import type { MachineView } from '../../core/machine/view.ts';
import { withoutLiveRefs } from '../../core/state/actorRefs.ts';
import { decodeValue, encodeValue, isStorable, stateStartDepth } from '../../core/state/values.ts';
import { recordBytesMax } from '../record.ts';
import { valueFromBytes } from '../valueBytes.ts';

/** Identifies the stored state that a view shows. */
interface StateId {
  readonly version: number;
  readonly life: Life;
}

const encodeViewFields = (
  { status, value, context, tags, output }: MachineView,
  { version, life }: StateId,
): unknown => {
  const state = { status, value, context, tags: [...tags], version, ...(life !== undefined && { life }) };
  const view = output === undefined ? state : { ...state, output };
  try {
    return encodeValue(view, 'state', stateStartDepth);
  } catch {
    // The state may contain actor refs, so retry without them. Refs are rare, and searching for them first would be
    // slower.
    return encodeValue(withoutLiveRefs(view), 'state', stateStartDepth);
  }
};

/**
 * Encodes a view. The fields in `durable.except` are omitted if they are unstorable or make the view too large for a
 * message.
 */
export const encodeView = (view: MachineView, definition: AnyDefinition, id: StateId): unknown => {
  const { except = [] } = definition.durable ?? {};
  if (except.length === 0) return encodeViewFields(view, id);
  const completeView = isStorable(withoutLiveRefs(view.context)) ? encodeViewFields(view, id) : undefined;
  if (completeView !== undefined && encodeCbor(completeView).length <= recordBytesMax) return completeView;
  return encodeViewFields(withoutUnstoredFields(view, definition), id);
};

/** Like `encodeView`, for a running machine whose context has just been serialised, and need not be copied again. */
export const encodeSavedView = ({ status, value, tags }: MachineView, context: CborItem, id: StateId): unknown => ({
  status,
  value: encodeValue(value, 'state'),
  context,
  tags: [...tags],
  version: id.version,
  life: id.life,
});

/** A remote viewer sees no payload that `sanitize` may have to change. */
export const eventForViewer = (event: AnyEventObject, { sanitize }: { readonly sanitize?: unknown }): AnyEventObject =>
  sanitize === undefined ? event : { type: event.type, cut: true };

/** Removes the fields in `durable.except`. */
export const withoutUnstoredFields = (view: MachineView, { durable }: AnyDefinition): MachineView => {
  const { except = [] } = durable ?? {};
  if (except.length === 0) return view;
  const fields = Object.entries(view.context ?? {}).filter(([field]) => !except.includes(field));
  return { ...view, context: Object.fromEntries(fields) };
};

/** @param encoded the result of `encodeView`, or its CBOR bytes */
export const decodeView = (encoded: unknown): MachineView => {
  const fields = decodeValue(isBytes(encoded) ? decodeCborKeepingBigints(encoded) : encoded);
  const { life, ...view } = fields as MachineView & Partial<StateId>;
  const context = view.context instanceof CborItem ? valueFromBytes(view.context.encoded) : view.context;
  return withLife({ ...view, context, tags: new Set(view.tags), error: undefined }, life);
};
