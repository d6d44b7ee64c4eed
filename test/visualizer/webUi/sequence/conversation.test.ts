/** Tests how a cluster's messages become the rows of its sequence diagram. */
import { expect, test } from 'vitest';
import type { UnsignedMessage } from '../../../../protocol/messages.ts';
import { Conversation } from '../../../../visualizer/webUi/sequence/conversation.ts';
import { withLifelines } from '../../../../visualizer/webUi/sequence/lifelines.ts';
import type { ConversationRow } from '../../../../visualizer/webUi/sequence/rows.ts';

const rowText = (row: ConversationRow): string => {
  if (row.kind === 'message') return `${row.from} → ${row.to ?? 'all'}: ${row.label}`;
  if (row.kind === 'routine') return `${row.from}: ${Object.entries(row.counts).flat().join(' ')}`;
  if (row.kind === 'silence')
    return `${row.node} silent${row.untilMs ? ` for ${Math.round(row.untilMs - row.sinceMs)}` : ''}`;
  return row.kind === 'state' ? `${row.node} is ${row.state}` : row.text;
};

const causes: Readonly<Record<string, string>> = { waiting: 'candidacy.answered', following: 'leader.seen' };

/** @param handledAt returns when the browser handles a message that was sent at the given time */
const startConversation = (handledAt = (sentMs: number) => sentMs) => {
  const conversation = new Conversation();
  const send = (atMs: number, from: string, message: object, to?: string): void =>
    conversation.receive({ atMs: handledAt(atMs), from, to, message: message as UnsignedMessage });
  const heartbeat = (atMs: number, from: string, term: number, seq: number, timestampMs = atMs): void =>
    send(atMs, from, { type: 'heartbeat', term, seq, timestampMs });
  /** Sends a heartbeat every 400 ms, and a beacon after every second one. */
  const lead = (startMs: number, from: string, term: number, count: number): void => {
    for (let seq = 1; seq <= count; seq += 1) {
      heartbeat(startMs + 400 * seq, from, term, seq);
      if (seq % 2 === 0)
        send(startMs + 400 * seq + 5, from, { type: 'beacon', term, epoch: 1, timestampMs: startMs + 400 * seq + 5 });
    }
  };
  const enter = (atMs: number, node: string, state: string, peer?: string): void =>
    conversation.addStateChange({ key: `${node} ${atMs}`, atMs, node, state, cause: causes[state] ?? '', peer });
  return { conversation, send, heartbeat, lead, enter, rows: () => conversation.rows.map(rowText) };
};

test('a failover reads as silence, election, announcement and first beacon, however long the quiet around it', () => {
  const { conversation, send, lead, enter, rows } = startConversation();
  lead(0, 'c', 1, 1_000);
  for (const to of ['b', 'c']) send(401_200, 'a', { type: 'election', term: 2 }, to);
  send(401_205, 'b', { type: 'answer', term: 2 }, 'a');
  send(401_500, 'b', { type: 'coordinator', term: 3 });
  lead(401_500, 'b', 3, 5_000);
  // The states are read later and twice, with times that are slightly off in both directions.
  for (let read = 0; read < 2; read += 1) {
    enter(401_210, 'a', 'electing');
    enter(401_211, 'a', 'waiting', 'b');
    enter(401_490, 'a', 'following', 'b');
    enter(401_520, 'b', 'leading');
  }
  expect(rows()).toEqual([
    'c: heartbeat 1000 beacon 500',
    'c silent for 1500',
    'a is electing',
    'a → b,c: election',
    'b → a: answer',
    'a is waiting',
    'b is leading',
    'b → all: announcement',
    'a is following',
    'b → all: first beacon',
    'b: heartbeat 4998 beacon 2499',
  ]);
  const lifelines = withLifelines(conversation.rows).map((row) => Object.fromEntries(row.lifelines));
  expect([lifelines[0], lifelines[1], lifelines.at(-1)]).toEqual([
    { c: 'leader' },
    { c: 'silent' },
    { c: 'silent', b: 'leader' },
  ]);
});

test('a silence is shown while it lasts, and ends when a stalled leader continues', () => {
  const { conversation, heartbeat, lead, rows } = startConversation();
  lead(0, 'a', 1, 5);
  conversation.advanceTo(2_700);
  expect(rows()).toHaveLength(1);
  conversation.advanceTo(2_900);
  expect(rows().at(-1)).toBe('a silent');
  heartbeat(3_000, 'a', 1, 6);
  expect(rows().slice(1)).toEqual(['a silent for 1000', 'a: heartbeat 1']);
});

test('a handover, a busy browser and a lost connection are not silences', () => {
  const { conversation, send, heartbeat, lead, rows } = startConversation((sentMs) =>
    sentMs > 2_100 ? Math.max(sentMs, 9_000) : sentMs,
  );
  lead(0, 'a', 1, 5);
  // The diagram is redrawn before the queued messages are handled.
  conversation.advanceTo(9_000);
  send(2_200, 'a', { type: 'beacon', term: 1, timestampMs: 2_200 });
  heartbeat(2_400, 'a', 1, 6);
  send(2_500, 'b', { type: 'coordinator', term: 2 });
  lead(2_500, 'b', 2, 21);
  conversation.addNote(11_200, 'lost');
  heartbeat(60_000, 'b', 2, 127);
  expect(rows().filter((row) => row.includes('silent'))).toEqual([]);
  expect(rows()[0]).toBe('a: heartbeat 6 beacon 3');
});

test('two leaders at the same time have one row each', () => {
  const { heartbeat, rows } = startConversation();
  for (let seq = 1; seq <= 10; seq += 1) for (const from of ['a', 'b']) heartbeat(400 * seq, from, 1, seq);
  expect(rows()).toEqual(['a: heartbeat 10', 'b: heartbeat 10']);
});

test.each<[string, (sentMs: number) => number]>([
  ['at once', (sentMs) => sentMs],
  ['after half a second', (sentMs) => (sentMs > 5_000 ? sentMs + 550 : sentMs)],
  ['after a blocked tab resumes', (sentMs) => (sentMs > 3_000 ? Math.max(sentMs, 9_000) : sentMs)],
  ['after a minute', (sentMs) => (sentMs > 3_000 ? Math.max(sentMs, 65_000) : sentMs)],
])('causes precede effects and a silence keeps its length if messages are handled %s', (_, handledAt) => {
  const { conversation, send, lead, enter, rows } = startConversation(handledAt);
  lead(0, 'c', 1, 10);
  send(5_201, 'a', { type: 'election', term: 2 }, 'b');
  send(5_205, 'b', { type: 'answer', term: 2 }, 'a');
  send(6_001, 'b', { type: 'coordinator', term: 3 });
  lead(6_000, 'b', 3, 10);
  // The clock of `a` is an hour ahead, and the blocked tab distorts one measurement for each node.
  const hourMs = 3_600_000;
  for (const errorMs of [-2_000, 0, 0]) {
    conversation.nodeClocks.measure('a', hourMs + errorMs);
    conversation.nodeClocks.measure('b', errorMs);
  }
  enter(hourMs + 5_200, 'a', 'electing');
  enter(hourMs + 5_210, 'a', 'waiting', 'b');
  enter(6_000, 'b', 'leading');
  enter(hourMs + 6_010, 'a', 'following', 'b');
  expect(rows()).toEqual([
    'c: heartbeat 10 beacon 5',
    'c silent for 2000',
    'a is electing',
    'a → b: election',
    'b → a: answer',
    'a is waiting',
    'b is leading',
    'b → all: announcement',
    'a is following',
    'b → all: first beacon',
    'b: heartbeat 8 beacon 4',
  ]);
});

test('a handover that the browser handles late is not a silence', () => {
  const { send, lead, enter, rows } = startConversation((sentMs) => (sentMs > 2_050 ? 9_000 : sentMs));
  lead(0, 'a', 1, 5);
  send(2_100, 'b', { type: 'coordinator', term: 2 });
  enter(2_100, 'b', 'leading');
  expect(rows()).toEqual(['a: heartbeat 5 beacon 2', 'b is leading', 'b → all: announcement']);
});

test('a cluster clock that is set back does not move new rows into the past', () => {
  const { conversation, heartbeat, lead } = startConversation();
  lead(100_000, 'a', 1, 5);
  heartbeat(102_400, 'b', 2, 1, 0);
  expect(conversation.rows.map(({ atMs }) => atMs)).toEqual([100_400, 102_400]);
});
