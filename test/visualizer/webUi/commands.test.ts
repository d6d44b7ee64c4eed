/** The functions behind the web UI's commands. */
// @imports-sources
import { expect, test } from 'vitest';
import { assign, createActor, createMachine, forwardTo, fromCallback } from 'xstate';
import { AskTimeoutError, BusUnavailableError, NoRespondersError } from '../../../bus/errors.ts';
import { UnitStateError } from '../../../runtime/core/errors.ts';
import { previewEvent } from '../../../runtime/core/machine/preview.ts';
import { toBoundedPlainData } from '../../../runtime/observability/plain.ts';
import { parseEventDraft } from '../../../visualizer/webUi/actor/panes/eventDraft.ts';
import { notConnectedText, outcomeOfError, uiErrorText } from '../../../visualizer/webUi/commands/outcome.ts';
import { publishOutcome } from '../../../visualizer/webUi/members/publishOutcome.ts';

test.each([
  ['unknown', new AskTimeoutError('a', 'actor.send', 5)],
  ['unknown', new BusUnavailableError('the connection was lost')],
  ['unknown', new UnitStateError('a/b', 'did not acknowledge the event', { outcome: 'unknown' })],
  ['failed', new UnitStateError('a/b', 'is not running')],
  ['failed', new NoRespondersError('a', 'actor.send')],
])('the outcome is %s after "%s"', (kind, error) => {
  expect(outcomeOfError(error).kind).toBe(kind);
});

test('without a connection, only a command says that nothing was sent', () => {
  const error = new BusUnavailableError(notConnectedText);
  expect(uiErrorText(error)).toBe('this tab is not connected');
  expect(outcomeOfError(error)).toEqual({ kind: 'failed', text: 'this tab is not connected, so nothing was sent' });
});

test.each([
  ['members.2.mac: 02005e100001 occurs twice', 'The MAC address 02005e100001 occurs twice'],
  ['members: v is the last validator', 'v is the last validator'],
  ['admin_proof.valid_to: has passed', 'The admin bundle has expired'],
  ['raise `nats.maxBytes` (--max-bytes)', 'raise `nats.maxBytes`'],
  ['members.0.peer_id: UA was revoked; generate new keys', 'UA was revoked; generate new keys'],
  ['p is in the way; move it. To replace it, use --remove-later', 'p is in the way; move it'],
  ["'eu' is taken: choose another --region", "'eu' is taken: choose another computer name"],
  ['it is not being synced; start it with --allow-deletions', 'it is not being synced'],
  ['it is full; run isochron replicate serve --room', 'it is full; run isochron replicate serve --room'],
  ["cannot restore: 'a --b.txt' is missing", "cannot restore: 'a --b.txt' is missing"],
])('the error "%s" is shown as "%s"', (message, shown) => {
  expect(uiErrorText(new Error(message))).toBe(shown);
});

const numbers = Array.from({ length: 200 }, (_, index) => index);
const nest = (depth: number): object => (depth === 0 ? {} : { inner: nest(depth - 1) });

test.each<[string, object]>([
  ['user.password', { user: { password: 'hunter2' } }],
  ['url', { url: 'https://ann:hunter2@example.com/' }],
  ['note', { note: 'x'.repeat(2_000) }],
  ['list.', { list: numbers }],
  ['record.…', { record: Object.fromEntries(numbers.map((number) => [`field${number}`, number])) }],
  ['inner.inner', nest(20)],
])('an event is not sent back if its %s was hidden or cut for display', (path, payload) => {
  const example = JSON.stringify(toBoundedPlainData(payload, 1_024).value);
  expect(parseEventDraft('set', example, example)).toEqual({ errorMessage: expect.stringContaining(path) });
  expect(parseEventDraft('set', JSON.stringify(payload), example)).toEqual({ event: { type: 'set', ...payload } });
});

test('an ellipsis that the user typed is sent', () => {
  expect(parseEventDraft('say', '{"text": "Wait…"}', '{}')).toEqual({ event: { type: 'say', text: 'Wait…' } });
});

test('a preview reports each way in which a machine uses a missing payload', () => {
  const seen: unknown[] = [];
  const machine = createMachine({
    context: { total: 0 },
    invoke: { id: 'child', src: fromCallback(() => {}) },
    initial: 'idle',
    states: { idle: {}, entered: { entry: assign({ total: ({ event }) => event.amount }) } },
    on: {
      assigns: { actions: assign({ total: ({ context, event }) => context.total + event.amount }) },
      guards: { guard: ({ event }) => event.amount > 0, target: '.idle' },
      enters: '.entered',
      acts: { actions: ({ event }) => seen.push(event.amount) },
      forwards: { actions: forwardTo('child') },
      counts: { actions: [assign({ total: ({ context }) => context.total + 1 }), () => seen.push(1)] },
      clones: { guard: ({ event }) => structuredClone(event).type === 'clones', target: '.idle' },
    },
  });
  const actor = createActor(machine).start();
  const needingPayload = (payload: object) =>
    machine.events.filter(
      (type) => previewEvent(actor, machine, actor.getSnapshot(), { type, ...payload }).needsPayload,
    );
  expect(needingPayload({})).toEqual(['assigns', 'guards', 'enters', 'acts', 'forwards']);
  expect(needingPayload({ amount: 1 })).toEqual([]);
});

test.each([
  ['succeeded', null, 'NO_RESPONDERS'],
  ['succeeded', 'NO_RESPONDERS', null],
  ['unknown', 'ASK_TIMEOUT', 'NO_RESPONDERS'],
  ['unknown', 'NO_RESPONDERS', 'BUS_UNAVAILABLE'],
  ['unknown', 'MEMBERSHIP_FORKED', null],
  ['failed', 'NO_RESPONDERS', 'NO_RESPONDERS'],
  ['failed', 'NO_RESPONDERS', 'MEMBERSHIP_ROLLBACK'],
])(
  'publishing a membership has the outcome %s if the error is %s on the node and %s on the host',
  (kind, nodeCode, hostCode) => {
    const resultOf = (node: string, code: string | null) => ({
      node,
      taken: code === null,
      error: code === null ? null : { code, message: code },
    });
    expect(
      publishOutcome(2, { nodes: [resultOf('validator-1', nodeCode)], host: resultOf('host', hostCode) }).kind,
    ).toBe(kind);
  },
);
