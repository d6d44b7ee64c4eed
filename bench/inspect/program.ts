/** Measures the CPU time of a plain XState program at 500 transitions per second, alone and with each inspector. */
import { createServer } from 'node:http';
import { createRequire } from 'node:module';
import type { AddressInfo } from 'node:net';
import { createProgramHub } from '../../cluster/webUi/programs.ts';
import { createClock } from '../../runtime/clock/clock.ts';
import { listenOnPort } from '../../runtime/observability/http.ts';
import { Guest, ratios, rotated } from '../actors/rounds.ts';
import type { Scale } from '../actors/throughput.ts';
import { BenchError, bar, figure, median, type Part } from '../report.ts';

const kinds = ['xstate', 'inspected', 'inspectedByStately'] as const;
type Kind = (typeof kinds)[number];

const warmUpMs = 2_000;
const paceMs = 1_000;
const percent = 100;

interface WebSocketServer {
  on(event: 'connection', listener: (socket: { on(event: 'message', listener: () => void): void }) => void): void;
  on(event: 'listening', listener: () => void): void;
  address(): AddressInfo;
  close(): void;
}
interface Ws {
  readonly WebSocketServer: new (options: { readonly host: string; readonly port: number }) => WebSocketServer;
}

/** Starts a server for each inspector, and counts the messages that they receive. */
const openViewers = async (peers: string) => {
  const seen = { inspected: 0, inspectedByStately: 0 };
  const hub = createProgramHub({ clock: createClock() });
  const server = createServer((request, response) => {
    if (request.method === 'POST') seen.inspected++;
    void hub.handle(request, response);
  });
  const inspected = await listenOnPort(server, '127.0.0.1', 0);
  const { WebSocketServer } = createRequire(peers)('ws') as Ws;
  const sockets = new WebSocketServer({ host: '127.0.0.1', port: 0 });
  sockets.on('connection', (socket) => socket.on('message', () => seen.inspectedByStately++));
  await new Promise<void>((resolve) => sockets.on('listening', resolve));
  const close = (): void => {
    server.close();
    server.closeAllConnections();
    sockets.close();
  };
  return { seen, close, urls: { inspected, inspectedByStately: `ws://127.0.0.1:${sockets.address().port}` } };
};

const measure = async ({ peers, generations, rounds, say }: Scale): Promise<Readonly<Record<Kind, number[]>>> => {
  const samples: Record<Kind, number[]> = { xstate: [], inspected: [], inspectedByStately: [] };
  for (let generation = 1; generation <= generations; generation++) {
    const { seen, close, urls } = await openViewers(peers);
    const guests = new Map<Kind, Guest>();
    try {
      for (const kind of kinds) {
        const viewer = kind === 'xstate' ? {} : { viewer: urls[kind] };
        guests.set(kind, await Guest.open(kind, { peers, ...viewer }));
      }
      for (const guest of guests.values()) await guest.ask('pace', warmUpMs);
      for (let round = 0; round < rounds; round++) {
        for (const kind of rotated(kinds, round))
          samples[kind].push(await (guests.get(kind) as Guest).ask('pace', paceMs));
      }
      if (seen.inspected === 0 || seen.inspectedByStately === 0) throw new BenchError('a viewer received nothing');
    } finally {
      for (const guest of guests.values()) guest.close();
      close();
    }
    say(`program: ${generation}/${generations}`);
  }
  return samples;
};

export const program = async (scale: Scale): Promise<Part> => {
  const { xstate, inspected, inspectedByStately } = await measure(scale);
  const shares = (samples: readonly number[]) => samples.map((share) => percent * share);
  const added = inspected.map((share, round) => percent * (share - (xstate[round] ?? Number.NaN)));
  const toStately = ratios(inspected, inspectedByStately);
  return {
    figures: {
      'program at 500 transitions/s, not inspected': figure('% of a core', shares(xstate)),
      'program with isochron/inspect': figure('% of a core', shares(inspected)),
      'program with @statelyai/inspect': figure('% of a core', shares(inspectedByStately)),
      'program, isochron/inspect / @statelyai/inspect': figure('×', toStately),
    },
    bars: [
      bar('program, added by isochron/inspect', median(added), '% of a core', '<=', 10),
      bar('program, isochron/inspect / @statelyai/inspect', median(toStately), '×', '<=', 1),
    ],
  };
};
