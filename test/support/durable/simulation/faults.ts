/** The faults that the simulation injects. Each one lasts for a given time and then undoes itself. */
import { streamPairNumber } from '../../../../storage/commitLog/names.ts';
import { leaderStepDownMs } from '../../../../storage/distributed/deposedLeader.ts';
import { shardNumbersOf } from '../../../../storage/distributed/layout.ts';
import type { BrokerFaults } from '../../broker/brokerServer.ts';
import type { StreamLog } from '../../broker/streamLog.ts';
import type { Service, Surroundings } from './service.ts';

export type Fault = (target: Service, forMs: number, environment: Surroundings) => void;

const hourMs = 3_600_000;
/** Stored timers follow the server's clock, so a backward jump delays them by design. */
const serverStepBackMaxMs = 5_000;

const onServer =
  <K extends keyof BrokerFaults>(field: K, draw: (fraction: number) => BrokerFaults[K]): Fault =>
  (_target, forMs, { server, clock, random, baseline }) => {
    server.faults[field] = draw(random.fraction());
    clock.after(forMs, () => {
      server.faults[field] = baseline[field];
    });
  };

const onLink =
  (link: 'minority' | 'down'): Fault =>
  (target, forMs, { clock }) => {
    target.link = link;
    clock.after(forMs, () => {
      target.link = 'majority';
    });
  };

/** A third of the streams lose their leader, as they do when one of three servers fails. */
const election: Fault = (_target, forMs, { server, clock, random }) => {
  for (const name of server.streams.keys()) {
    if (random.fraction() > 1 / 3) continue;
    server.leaderless.add(name);
    clock.after(forMs * random.fraction(), () => server.leaderless.delete(name));
  }
};

const reconnectMs = 250;
/** After this time, the JetStream broker leaves a server that cannot reach a quorum. */
const failoverMs = 4_000;

/** The target's server is killed, and returns with an empty disk from which it serves scans while it catches up. */
const serverReplaced: Fault = (target, forMs, environment) => {
  onLink('down')(target, Math.min(forMs, reconnectMs), environment);
  election(target, forMs, environment);
  onServer('followerLagMs', () => 60_000)(target, forMs, environment);
};

/** All servers are killed at once, and recover their streams from disk. */
const serverCrash: Fault = (target, forMs, environment) => {
  environment.server.crash();
  onLink('down')(target, Math.min(forMs, reconnectMs), environment);
  election(target, forMs, environment);
};

/** The target's server is cut off from the others, and the target moves to one of them. */
const failover: Fault = (target, forMs, environment) => {
  const leaveMs = Math.max(0, Math.min(failoverMs, forMs - reconnectMs));
  target.link = 'minority';
  environment.clock.after(leaveMs, () => onLink('down')(target, Math.min(forMs, reconnectMs), environment));
  election(target, forMs, environment);
};

/** Whether no log shields the records, because a size limit makes it too short for that. */
const holdsUnloggedRecords = (stream: string, { streamBytesMax }: BrokerFaults): boolean =>
  stream.includes('-records-') && streamBytesMax !== undefined;

/**
 * One server is cut off and replaced as the leader of its streams. When it returns, it briefly answers reads again. A
 * new owner on an old server cannot recognise an outdated record that is no longer logged, so there a takeover ends
 * that fault.
 */
const deposedLeader: Fault = (_target, forMs, { server, clock, random, onTakeover }) => {
  const { cutOffLeaders } = server;
  const returnMs = Math.max(0, forMs - leaderStepDownMs);
  for (const [name, log] of server.streams) {
    if (random.fraction() > 1 / 2 || cutOffLeaders.has(name)) continue;
    const outdated = log.snapshot();
    const stepDown = (): void => {
      if (cutOffLeaders.get(name) !== outdated) return;
      cutOffLeaders.delete(name);
      server.deposed.delete(name);
    };
    cutOffLeaders.set(name, outdated);
    if (!server.provesReads && holdsUnloggedRecords(name, server.faults)) onTakeover.push(stepDown);
    server.leaderless.add(name);
    clock.after(Math.min(returnMs, failoverMs) * random.fraction(), () => server.leaderless.delete(name));
    clock.after(returnMs, () => cutOffLeaders.get(name) === outdated && server.deposed.set(name, outdated));
    clock.after(forMs, stepDown);
  }
};

/** Half of the target's checkpoint writes are held up until the end, when they arrive after newer ones. */
const delayedCheckpoint: Fault = (target, forMs, { server, clock }) => {
  const { broker } = target.current;
  const endMs = clock.elapsed() + forMs;
  const hold = (): void => {
    broker.appendsHeldUntilMs = endMs;
    clock.after(1, () => Object.assign(broker, { appendsHeldUntilMs: 0 }));
  };
  const unsubscribe = server.subscribe({
    filter: 'iso.v1.local.store.*.*.*.*.*',
    connection: { link: 'majority' },
    deliver: ({ data }) => data.length > 0 && server.happens(1 / 2) && hold(),
  });
  clock.after(forMs, unsubscribe);
};

/** The streams of dead letters have no leader. */
const deadLettersUnavailable: Fault = (_target, forMs, { server, clock }) => {
  for (const name of [...server.streams.keys()].filter((stream) => stream.includes('letters'))) {
    server.leaderless.add(name);
    clock.after(forMs, () => server.leaderless.delete(name));
  }
};

const freeBytesMax = 8_000;

/**
 * The account or the server is almost full, so the server refuses large writes, and accepts small ones such as claims.
 */
const storageLimit =
  (limit: 'accountBytesMax' | 'serverBytesMax'): Fault =>
  (target, forMs, environment) => {
    const storageLimitBytes = (fraction: number): number => environment.server.usedBytes + freeBytesMax * fraction ** 2;
    onServer(limit, storageLimitBytes)(target, forMs, environment);
  };

/** Returns the saved watermarks as pairs of a source and a sequence number. */
const savedMarks = (server: Surroundings['server']): (readonly [source: string, seq: number])[] => {
  const bucket = 'isochron-local-actors';
  return ['account', 'auditor', 'statement'].flatMap((actor) => {
    const saved = server.streams.get(`KV_${bucket}`)?.last(`$KV.${bucket}.watermarks.${actor}`);
    const marks = Object.entries<[number, number]>(saved ? JSON.parse(Buffer.from(saved.data).toString()) : {});
    return marks.map(([source, [, seq]]) => [source, seq] as const);
  });
};

/**
 * Returns the streams that can be rolled back so that all their shards lose data, each with its lowest mark. A shard
 * that loses nothing rightly keeps writing, and restoring the stream would then destroy those writes.
 */
const fullyMarked: typeof savedMarks = (server) => {
  const marks = savedMarks(server);
  return marks.flatMap(([name]) => {
    const [, pair] = /^isochron-local-store-\w+-(\d)$/.exec(name) ?? [];
    if (pair === undefined) return [];
    const ofShards = marks.filter(([source]) => source.startsWith(`${name} `)).map(([, seq]) => seq);
    const shards = shardNumbersOf(server).filter((shard) => streamPairNumber(shard) === Number(pair));
    // The accounts and the statements share the stream.
    return ofShards.length === 2 * shards.length ? [[name, Math.min(...ofShards)] as const] : [];
  });
};

/**
 * Damages a stream, and later restores it as an operator would. Any event that is accepted in the meantime is lost with
 * the damaged stream, which violates an invariant. Detection is guaranteed only for data below a saved watermark.
 */
const onStream =
  (marksOf: typeof savedMarks, damage: (log: StreamLog, mark: number) => StreamLog | undefined): Fault =>
  (_target, forMs, { server, clock, random, damagedStreams }) => {
    const candidates = marksOf(server).filter(([name]) => !name.includes(' ') && !damagedStreams.has(name));
    const chosen = candidates[Math.floor(candidates.length * random.fraction())];
    if (chosen === undefined) return;
    const [name, mark] = chosen;
    const original = server.log(name);
    const damaged = damage(original, mark);
    damagedStreams.add(name);
    if (damaged === undefined) server.streams.delete(name);
    else server.streams.set(name, damaged);
    // A stream is deleted before it is restored.
    clock.after(forMs / 2, () => server.streams.delete(name));
    clock.after(forMs, () => {
      server.streams.set(name, original);
      damagedStreams.delete(name);
    });
  };

export const faults: Readonly<Record<string, Fault>> = {
  kill: (target, forMs) => target.kill(forMs),
  stop: (target, forMs) => target.stop(forMs),
  pause: (target, forMs) => target.current.clock.stall(forMs),
  processClockJump: (target, _forMs, { random }) => target.current.clock.step((2 * random.fraction() - 1) * hourMs),
  serverClockJump: (_target, _forMs, { server, random }) =>
    server.stepClock(random.fraction() * (random.fraction() < 0.5 ? hourMs : -serverStepBackMaxMs)),
  minority: onLink('minority'),
  disconnect: onLink('down'),
  latency: onServer('latencyMs', (fraction) => 300 * fraction),
  lostRequests: onServer('lostRequestRate', (fraction) => fraction ** 2),
  lostAcks: onServer('lostAckRate', (fraction) => fraction ** 2),
  lateOperations: onServer('lateRate', (fraction) => fraction / 2),
  laggingFollower: onServer('followerLagMs', (fraction) => 20_000 * fraction),
  election,
  serverReplaced,
  failover,
  deposedLeader,
  deletedStream: onStream(savedMarks, () => undefined),
  rolledBackStream: onStream(fullyMarked, (log, mark) => log.copyUpTo(Math.floor(mark / 2))),
  deadLettersUnavailable,
  fullStore: onServer('isFull', () => true),
  accountLimit: storageLimit('accountBytesMax'),
  serverLimit: storageLimit('serverBytesMax'),
  serverCrash,
  delayedCheckpoint,
  stalledDisk: (_target, forMs, { server }) => {
    server.stalledUntilMs = server.elapsed() + forMs;
  },
};
