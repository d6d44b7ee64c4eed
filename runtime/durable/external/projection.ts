/**
 * Applies the `project` option, which selects the parts of a keyed actor's state that remote callers see. Every state
 * that is sent over HTTP or NATS passes through this file.
 */
import type { WireView } from '../../../protocol/keyed/messages.ts';
import { isPromiseLike } from '../../../timing/promises.ts';
import { type MachineView, publicView } from '../../core/machine/view.ts';
import type { KeyedActors } from '../../core/messaging/keyedActors.ts';
import { withoutUnstoredFields } from '../keyed/remoteViews.ts';
import { toWire } from './json.ts';

export type ProjectionSource = Pick<KeyedActors, 'definition' | 'project'>;

/** @throws if the application's projection fails */
export const projectView = (
  { definition, project }: ProjectionSource,
  view: Omit<MachineView, 'error'>,
  audience?: string,
): WireView => {
  // Remove the context fields listed in `durable.except`. A state that was stored before a field was added to that list
  // still contains the field.
  const storedView = withoutUnstoredFields({ ...view, error: undefined }, definition);
  const projection = project === undefined ? { context: {} } : project(publicView(storedView), audience);
  if (typeof projection !== 'object' || projection === null || isPromiseLike(projection) || !('context' in projection))
    throw new TypeError(`the \`project\` option of '${definition.name}' must return { context }, and not a promise`);
  const { value = view.value, tags = view.tags, context, output } = projection;
  return toWire({ status: view.status, value, context, tags, output, version: view.version }) as WireView;
};
