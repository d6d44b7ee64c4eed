/** Sends an event to an actor, and describes what the event did. */
import { reportText } from '../../../protocol/supervisor/reportText.ts';
import type { ActorDataSource } from '../source.ts';
import type { Outcome } from './outcome.ts';

export const sendEvent = async (
  source: ActorDataSource,
  ...[id, event, requestId]: Parameters<ActorDataSource['send']>
): Promise<Outcome> => {
  const report = await source.send(id, event, requestId);
  const kind = ['rejected', 'unhandled', 'failed'].includes(report?.effect ?? '') ? 'failed' : 'succeeded';
  return { kind, text: `${event.type} was sent${report === undefined ? '' : `: ${reportText(report)}`}.` };
};
