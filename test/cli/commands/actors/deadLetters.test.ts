/** Tests how `dead-letters` and `explain` present node replies, using the in-memory bus. */
import { describe, expect, it } from 'vitest';
import type { RequestHandler } from '../../../../bus/bus.ts';
import { MemoryHub } from '../../../../bus/memory.ts';
import {
  type ClusterDeadLetters,
  deadLetterColumns,
  gatherDeadLetters,
  truncationNotes,
} from '../../../../cli/commands/actors/deadLetters.ts';
import { explanationLines } from '../../../../cli/commands/actors/explain.ts';
import { tableLines } from '../../../../cli/render/table.ts';
import type { Connection } from '../../../../cluster/actorRouting.ts';
import { IsochronError } from '../../../../protocol/errors.ts';
import type { DeadLetter } from '../../../../protocol/supervisor/verbs.ts';
import type { VerbReply } from '../../../../protocol/verbs.ts';
import { createVirtualClock } from '../../../../runtime/clock/virtualClock.ts';
import { createSeededRandom } from '../../../../runtime/world/random.ts';
import { unpainted } from '../../../support/terminal.ts';

const letter = (to: string, atMs: number, more: Partial<DeadLetter> = {}): DeadLetter => ({
  atMs,
  to,
  incarnation: 1,
  event: { type: 'x' },
  reason: 'crashed',
  ...more,
});
const reply = (...letters: DeadLetter[]): VerbReply<'supervisor.deadLetters'> => ({
  total: letters.length,
  dropped: 0,
  letters,
});

const members = [
  { name: 'validator-1', role: 'validator' },
  { name: 'device-1', role: 'device' },
] as const;

/** Creates a cluster in which only the given nodes respond. */
const lab = (handlers: Readonly<Record<string, RequestHandler>>) => {
  const clock = createVirtualClock();
  const hub = new MemoryHub({ clock });
  const random = createSeededRandom(1);
  for (const [node, handler] of Object.entries(handlers)) {
    const role = node === 'host' ? 'host' : 'validator';
    hub.connect({ cluster: 'lab', node, role, clock, random }).answer('supervisor.deadLetters', handler);
  }
  const bus = hub.connect({ cluster: 'lab', node: 'operator', role: 'operator', clock, random });
  const connection: Connection = { bus, clock, nodes: members };
  const settled = async <T>(work: Promise<T>): Promise<T> => {
    const kept = work.catch(() => undefined);
    await clock.advance(3_000);
    await kept;
    return work;
  };
  return {
    gather: (id?: string, limit = 20): Promise<ClusterDeadLetters> =>
      settled(gatherDeadLetters(connection, id, { limit })),
  };
};

describe('the dead letters of a cluster', () => {
  it('are gathered from host and every node, merged by time and labelled with their node', async () => {
    const { gather } = lab({
      host: () => reply(letter('nats-server', 5)),
      'validator-1': () => ({
        total: 9,
        dropped: 6,
        letters: [letter('validator-1/a', 1), letter('validator-1/b', 7)],
      }),
      'device-1': () => reply(letter('device-1/epoch', 3)),
    });
    const { letters, ...counts } = await gather();
    expect(letters.map(({ node, atMs, to }) => [node, atMs, to])).toEqual([
      ['validator-1', 1, 'validator-1/a'],
      ['device-1', 3, 'device-1/epoch'],
      ['host', 5, 'nats-server'],
      ['validator-1', 7, 'validator-1/b'],
    ]);
    expect(counts).toEqual({ total: 11, dropped: 6, silent: [] });
  });

  it('are shown for responsive nodes, and unresponsive nodes are named', async () => {
    const { gather } = lab({
      host: () => reply(),
      'validator-1': () => reply(letter('validator-1/a', 1)),
      'device-1': () => new Promise(() => undefined),
    });
    const { letters, silent } = await gather();
    expect(letters).toHaveLength(1);
    expect(silent).toEqual(['device-1 is not responding (ASK_TIMEOUT)']);
  });

  it('can be listed when the nodes run without a host', async () => {
    const { gather } = lab({ 'validator-1': () => reply(), 'device-1': () => reply() });
    expect(await gather()).toEqual({ total: 0, dropped: 0, letters: [], silent: [] });
  });

  it('cannot be listed when no node responds', async () => {
    await expect(lab({}).gather()).rejects.toMatchObject({ code: 'NO_RESPONDERS' });
  });
});

describe('the dead letters of one id', () => {
  const requests: unknown[] = [];
  const { gather } = lab({
    host: ({ payload }) => {
      requests.push(['host', payload]);
      return reply();
    },
    'validator-1': ({ payload }) => {
      requests.push(['validator-1', payload]);
      return reply();
    },
  });

  it.each([
    ['validator-1', ['validator-1', { limit: 7 }]],
    ['validator-1/epoch', ['validator-1', { limit: 7, id: 'validator-1/epoch' }]],
    ['host', ['host', { limit: 7 }]],
    ['nats-server', ['host', { limit: 7, id: 'nats-server' }]],
  ])('%s are requested from the process that stores them', async (id, expected) => {
    requests.length = 0;
    await gather(id, 7);
    expect(requests).toEqual([expected]);
  });

  it.each(['nope/x', 'No Name', 'any/x'])('%s cannot be listed, because the id is unknown', async (id) => {
    await expect(gather(id)).rejects.toMatchObject({ code: 'UNKNOWN_ID', status: 404 });
  });

  it('give an error rather than an empty list if the node is unreachable', async () => {
    await expect(gather('device-1')).rejects.toBeInstanceOf(IsochronError);
  });
});

describe('a dead letter row', () => {
  it('shows the time, receiver, reason and event, with control characters escaped', () => {
    const row = { node: 'n', ...letter('n/a', Number.NaN, { incarnation: 3, event: { type: 'a\u001b[2J', n: 1 } }) };
    const [titles, line] = tableLines(deadLetterColumns(0), [row], { paint: unpainted });
    expect(titles).toMatch(/^TIME +AGO +TO +INCARNATION +REASON +EVENT$/);
    expect(line).toMatch(/^--:--:--\.--- .* n\/a +3 +crashed +\{"type":"a\\u001b\[2J","n":1\}$/);
  });

  it('comes with a note about omitted dead letters', () => {
    const letters = [{ node: 'n', ...letter('n/a', 1) }];
    expect(truncationNotes({ total: 30, dropped: 10, letters, silent: [] })).toEqual([
      'showing 1 dead letter of 30; 10 no longer retained',
    ]);
    expect(truncationNotes({ total: 1, dropped: 0, letters, silent: [] })).toEqual([]);
  });

  it('shows the age of the dead letter', () => {
    const row = { node: 'n', ...letter('n/a', 60_000) };
    expect(tableLines(deadLetterColumns(252_000), [row], { paint: unpainted })[1]).toContain('3m12s');
  });
});

describe('an explanation', () => {
  const lines = (more: Partial<VerbReply<'supervisor.explain'>> = {}): string =>
    explanationLines(
      {
        id: 'n/epoch',
        restarts: ['n/epoch', 'n/election'],
        stops: [],
        escalates: false,
        remaining: 4,
        text: 'rest_for_one: election was started after epoch.',
        ...more,
      },
      unpainted,
    ).join('\n');

  it('lists what restarts, what stops, the remaining budget and the reason', () => {
    expect(lines()).toBe(
      [
        'n/epoch  if it crashed now',
        'restarts   n/epoch, n/election',
        'stops      -',
        'budget     4 restarts left before its supervisor escalates',
        '',
        'rest_for_one: election was started after epoch.',
      ].join('\n'),
    );
  });

  it('shows an unlimited budget as such, and no budget if nothing would restart', () => {
    expect(lines({ remaining: 10_000 })).toContain('budget     no limit');
    expect(lines({ remaining: 1 })).toContain('budget     1 restart left before its supervisor escalates');
    expect(lines({ restarts: [] })).toContain('budget     -');
  });

  it('says that the supervisor escalates when its budget is exhausted', () => {
    expect(lines({ escalates: true, remaining: 0, restarts: [], stops: ['n/epoch'] })).toContain(
      'budget     exhausted: its supervisor would escalate to its own supervisor',
    );
  });
});
