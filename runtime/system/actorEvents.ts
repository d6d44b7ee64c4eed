/** Publishes the exits and restarts of a system's supervised children as JSON events. */
import { type EventPublisher, publishEvent } from '../../bus/publishEvent.ts';
import { actorEvents } from '../../protocol/supervisor/events.ts';
import type { Notices } from '../core/messaging/notices.ts';

/** An error's message may contain anything, and so may its `code`. Only a code that is a plain identifier is published. */
const errorCodePattern = /^[A-Z][A-Z0-9_]{0,63}$/;

export const publishActorEvents = (publisher: EventPublisher, notices: Notices): void => {
  // Incarnation numbers repeat after a supervisor or the process has restarted, so they cannot identify an event.
  const idPrefix = `${publisher.bus.node}:${Math.round(publisher.clock.now())}`;
  let eventCount = 0;
  notices.hear(undefined, (notice) => {
    if (notice.type === 'deadLetter' || (notice.type === 'started' && notice.incarnation === 1)) return;
    const fields = { id: `${idPrefix}:${++eventCount}`, actor: notice.id, incarnation: notice.incarnation };
    if (notice.type === 'started') return publishEvent(publisher, actorEvents, 'event.actorRestarted', fields);
    const { reason, restarts: willRestart } = notice;
    const code = reason.type === 'error' && errorCodePattern.test(reason.code) ? reason.code : undefined;
    publishEvent(publisher, actorEvents, 'event.actorExited', { ...fields, reason: reason.type, code, willRestart });
  });
};
