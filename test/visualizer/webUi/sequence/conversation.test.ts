/** Tests how a cluster's messages become the rows of its sequence diagram. */
import { expect, test } from 'vitest';
import type { UnsignedMessage } from '../../../../protocol/messages.ts';
import { Conversation, type ConversationRow } from '../../../../visualizer/webUi/sequence/conversation.ts';
import { withLifelines } from '../../../../visualizer/webUi/sequence/lifelines.ts';

const rowText = (row: ConversationRow): string => {
  if (row.kind === 'message') return `${row.from} → ${row.to ?? 'all'}: ${row.label}`;
  if (row.kind === 'routine') return `${row.from}: ${Object.entries(row.counts).flat().join(' ')}`;
  if (row.kind === 'silence') return `${row.node} silent${row.untilMs ? ` for ${row.untilMs - row.sinceMs}` : ''}`;
  return row.kind === 'state' ? `${row.node} is ${row.state}` : row.text;
};

const startConversation = () => {
  const conversation = new Conversation();
  const send = (atMs: number, from: string, message: object, to?: string): void =>
    conversation.receive({ atMs, from, to, message: message as UnsignedMessage });
  const heartbeat = (atMs: number, from: string, term: number, seq: number, timestampMs = atMs): void =>
    send(atMs, from, { type: 'heartbeat', term, seq, timestampMs });
  /** Sends a heartbeat every 400 ms, and a beacon after every second one. */
  const lead = (startMs: number, from: string, term: number, count: number): void => {
    for (let seq = 1; seq <= count; seq += 1) {
      heartbeat(startMs + 400 * seq, from, term, seq);
      if (seq % 2 === 0) send(startMs + 400 * seq + 5, from, { type: 'beacon', term, epoch: 1 });
    }
  };
  const enter = (atMs: number, node: string, state: string, peer?: string): void =>
    conversation.addStateChange({ key: `${node} ${atMs}`, atMs, node, state, cause: '', peer });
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
  const { conversation, send, heartbeat, lead, rows } = startConversation();
  lead(0, 'a', 1, 5);
  heartbeat(9_000, 'a', 1, 6, 2_400);
  send(9_100, 'b', { type: 'coordinator', term: 2 });
  lead(9_100, 'b', 2, 5);
  conversation.addNote(11_200, 'lost');
  heartbeat(60_000, 'b', 2, 127);
  expect(rows().filter((row) => row.includes('silent'))).toEqual([]);
  expect(rows()[0]).toBe('a: heartbeat 6 beacon 2');
});

test('two leaders at the same time have one row each', () => {
  const { heartbeat, rows } = startConversation();
  for (let seq = 1; seq <= 10; seq += 1) for (const from of ['a', 'b']) heartbeat(400 * seq, from, 1, seq);
  expect(rows()).toEqual(['a: heartbeat 10', 'b: heartbeat 10']);
});
