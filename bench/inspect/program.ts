/** Measures the CPU time of a plain XState program at 500 transitions per second, alone and with each inspector. */
import { createServer } from 'node:http';
import { createRequire } from 'node:module';
import type { AddressInfo } from 'node:net';
import { createProgramHub } from '../../cluster/webUi/programs.ts';
import { createClock } from '../../runtime/clock/clock.ts';
import { listenOnPort } from '../../runtime/observability/http.ts';
import { Participant, ratios, rotate } from '../actors/rounds.ts';
import type { ComparisonOptions } from '../actors/throughput.ts';
import { BenchError, checkThreshold, figure, median, type PartResult } from '../report.ts';

const kinds = ['xstate', 'inspected', 'inspectedByStately'] as const;
type Kind = (typeof kinds)[number];

const warmUpMs = 2_000;
const sampleDurationMs = 1_000;
const percent = 100;

interface WebSocketServer {
  on(event: 'connection', listener: (socket: { on(event: 'message', listener: () => void): void }) => void): void;
  on(event: 'listening', listener: () => void): void;
  address(): AddressInfo;
  close(): void;
}
interface WsModule {
  readonly WebSocketServer: new (options: { readonly host: string; readonly port: number }) => WebSocketServer;
}

/** Starts a server for each inspector, and counts the messages that they receive. */
const startInspectorServers = async (comparisonManifest: string) => {
  const messageCounts = { inspected: 0, inspectedByStately: 0 };
  const hub = createProgramHub({ clock: createClock() });
  const server = createServer((request, response) => {
    if (request.method === 'POST') messageCounts.inspected++;
    void hub.handle(request, response);
  });
  const inspectorUrl = await listenOnPort(server, '127.0.0.1', 0);
  const { WebSocketServer } = createRequire(comparisonManifest)('ws') as WsModule;
  const sockets = new WebSocketServer({ host: '127.0.0.1', port: 0 });
  sockets.on('connection', (socket) => socket.on('message', () => messageCounts.inspectedByStately++));
  await new Promise<void>((resolve) => sockets.on('listening', resolve));
  const close = (): void => {
    server.close();
    server.closeAllConnections();
    sockets.close();
  };
  return { messageCounts, close, urls: { inspected: inspectorUrl, inspectedByStately: `ws://127.0.0.1:${sockets.address().port}` } };
};

const measure = async ({
  comparisonManifest,
  generations,
  rounds,
  logProgress,
}: ComparisonOptions): Promise<Readonly<Record<Kind, number[]>>> => {
  const samples: Record<Kind, number[]> = { xstate: [], inspected: [], inspectedByStately: [] };
  for (let generation = 1; generation <= generations; generation++) {
    const { messageCounts, close, urls } = await startInspectorServers(comparisonManifest);
    const participants = new Map<Kind, Participant>();
    try {
      for (const kind of kinds) {
        const viewer = kind === 'xstate' ? {} : { viewer: urls[kind] };
        participants.set(kind, await Participant.open(kind, { comparisonManifest, ...viewer }));
      }
      for (const participant of participants.values()) await participant.runTask('pace', warmUpMs);
      for (let round = 0; round < rounds; round++) {
        for (const kind of rotate(kinds, round))
          samples[kind].push(await (participants.get(kind) as Participant).runTask('pace', sampleDurationMs));
      }
      if (messageCounts.inspected === 0 || messageCounts.inspectedByStately === 0)
        throw new BenchError('a viewer received nothing');
    } finally {
      for (const participant of participants.values()) participant.close();
      close();
    }
    logProgress(`program: ${generation}/${generations}`);
  }
  return samples;
};

export const measureInspectorOverhead = async (scale: ComparisonOptions): Promise<PartResult> => {
  const { xstate, inspected, inspectedByStately } = await measure(scale);
  const toPercentages = (samples: readonly number[]) => samples.map((coreFraction) => percent * coreFraction);
  const overheadPercentages = inspected.map(
    (coreFraction, round) => percent * (coreFraction - (xstate[round] ?? Number.NaN)),
  );
  const ratiosToStately = ratios(inspected, inspectedByStately);
  return {
    figures: {
      'program at 500 transitions/s, not inspected': figure('% of a core', toPercentages(xstate)),
      'program with isochron/inspect': figure('% of a core', toPercentages(inspected)),
      'program with @statelyai/inspect': figure('% of a core', toPercentages(inspectedByStately)),
      'program, isochron/inspect / @statelyai/inspect': figure('×', ratiosToStately),
    },
    bars: [
      checkThreshold('program, added by isochron/inspect', median(overheadPercentages), '% of a core', '<=', 10),
      checkThreshold('program, isochron/inspect / @statelyai/inspect', median(ratiosToStately), '×', '<=', 1),
    ],
  };
};
