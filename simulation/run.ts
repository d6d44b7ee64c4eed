/** Runs a scenario, applies its faults, and checks all invariants. Violations are returned, not thrown. */
import { secretEntryPrefix } from '../actors/identity/epochSecrets.ts';
import { keyEntryPrefix } from '../actors/identity/keyStorage.ts';
import { SimulatedCluster, type SimulationOptions } from './cluster.ts';
import { Interrupt } from './interrupt.ts';
import { invariants } from './invariants/all.ts';
import { noApplicationCrash } from './invariants/application.ts';
import { livenessInvariants } from './invariants/liveness.ts';
import type { EndFault } from './network.ts';
import { endOf, type Fault, parseScenario, type Scenario } from './scenario.ts';
import { settleMs, type Violation, Watch, type WatchOptions } from './watch.ts';

export interface RunResult {
  /** The scenario that was run. */
  readonly scenario: Scenario;
  /** The violated invariants. The list is empty if the run passed. */
  readonly violations: readonly Violation[];
  /** A hash of the trace, in hex. Identical runs have the same hash. */
  readonly traceHash: string;
  /** Number of trace entries. */
  readonly entries: number;
  /** Number of terms that had a leader. */
  readonly elections: number;
  /** The highest epoch of any node at the end of the run. */
  readonly epoch: number;
  /** The duration of the run in virtual time. */
  readonly virtualMs: number;
}

export interface RunOptions extends WatchOptions, Pick<SimulationOptions, 'actors' | 'broker' | 'replace' | 'log'> {}

/**
 * Runs a scenario for its duration, or longer if the cluster needs more time to recover from the last fault.
 * @throws ScenarioError if the scenario is invalid
 */
export const runScenario = async (input: Scenario, options: RunOptions = {}): Promise<RunResult> => {
  // Parsing normalises the faults, so that the trace hash is the same as when the scenario is read from a file.
  const scenario = parseScenario(input);
  const cluster = await SimulatedCluster.create({
    ...scenario,
    clockSkewMs: scenario.clocks.skewMs,
    driftPpm: scenario.clocks.driftPpm,
    threshold: scenario.threshold ?? 1,
    actors: options.actors,
    broker: options.broker,
    ledger: scenario.liveness === true,
    ...(options.replace === undefined ? {} : { replace: options.replace }),
    ...(options.log === undefined ? {} : { log: options.log }),
  });
  const { watched: checkedInvariants = scenario.liveness ? [...invariants, ...livenessInvariants] : invariants } =
    options;
  const monitor = new Watch(cluster, {
    ...options,
    watched: options.actors ? [...checkedInvariants, noApplicationCrash] : checkedInvariants,
  });
  // Cluster time cannot precede its genesis, so either the nodes or the administrator are set ahead.
  const { clusterAheadMs = 0 } = scenario.clocks;
  if (clusterAheadMs > 0) for (const node of cluster.nodes) cluster.stepClock(node, clusterAheadMs);
  else monitor.operator.clockAheadMs = -clusterAheadMs;
  monitor.startAll();
  const lastFaultEndMs = scenario.faults.reduce((last, fault) => Math.max(last, endOf(fault)), 0);
  const faults = new Faults(cluster, monitor, scenario);
  let untilMs = Math.max(scenario.durationMs, lastFaultEndMs + settleMs(cluster.parameters));
  if (scenario.liveness) {
    await faults.play(lastFaultEndMs);
    // Disable packet loss during the recovery, because no deadline can be guaranteed while any message may be lost.
    const restorePacketLoss = cluster.network.makeReliable();
    await monitor.awaitRecovery();
    restorePacketLoss();
    untilMs = Math.max(scenario.durationMs, Math.round(monitor.trace.nowMs()));
    await cluster.clock.advance(Math.max(0, untilMs - monitor.trace.nowMs()));
  } else await faults.play(untilMs);
  monitor.end();
  return buildRunResult(cluster, monitor, scenario, untilMs);
};

const buildRunResult = (
  cluster: SimulatedCluster,
  monitor: Watch,
  scenario: Scenario,
  virtualMs: number,
): RunResult => {
  const runningNodes = cluster.nodes.filter((node) => cluster.isRunning(node));
  return {
    scenario,
    violations: monitor.violations,
    traceHash: monitor.trace.hash(),
    entries: monitor.trace.length,
    elections: monitor.terms.size,
    epoch: Math.max(0, ...runningNodes.map((node) => cluster.epochNow(node))),
    virtualMs,
  };
};

// ── Faults ───────────────────────────────────────────────────────────────────

const noop: EndFault = () => {};

const dayMs = 86_400_000;
const bootClockErrorsMs = { buildDate: -200 * dayMs, future: 15_000 * dayMs } as const;

/** The start or the end of a fault. */
interface FaultStep {
  readonly atMs: number;
  /** Breaks ties between steps with the same time. */
  readonly order: number;
  readonly run: () => void;
}

/** Starts and ends the faults of a scenario at their scheduled times. */
export class Faults {
  readonly #cluster: SimulatedCluster;
  readonly #monitor: Watch;
  readonly #steps: readonly FaultStep[];
  /** Number of active faults that keep each node down. The node restarts when the last one ends. */
  readonly #activeCrashes = new Map<string, number>();

  constructor(cluster: SimulatedCluster, monitor: Watch, { faults }: Pick<Scenario, 'faults'>) {
    this.#cluster = cluster;
    this.#monitor = monitor;
    this.#steps = faults
      .flatMap((fault, i) => this.#startAndEndSteps(fault, i * 2))
      .sort((a, b) => a.atMs - b.atMs || a.order - b.order);
  }

  /** Advances the virtual clock to `untilMs` after the start, and applies each fault at its scheduled time. */
  async play(untilMs: number, alreadyElapsedMs = 0): Promise<void> {
    const { clock } = this.#cluster;
    const startMs = clock.elapsed() - alreadyElapsedMs;
    for (const step of this.#steps) {
      if (step.atMs > untilMs) break;
      await clock.advance(Math.max(0, startMs + step.atMs - clock.elapsed()));
      step.run();
    }
    await clock.advance(Math.max(0, startMs + untilMs - clock.elapsed()));
  }

  #startAndEndSteps(fault: Fault, order: number): readonly FaultStep[] {
    let end = noop;
    const begin = (): void => {
      end = this.#start(fault);
    };
    const startStep = { atMs: fault.atMs, order, run: begin };
    return 'forMs' in fault ? [startStep, { atMs: endOf(fault), order: order + 1, run: () => end() }] : [startStep];
  }

  /** Starts a fault immediately, and records its start and end in the trace. */
  #start(fault: Fault): EndFault {
    const { trace } = this.#monitor;
    trace.fault(fault, 'begins');
    const endFault = this.#inject(fault);
    return () => {
      trace.fault(fault, 'ends');
      endFault();
    };
  }

  #inject(fault: Fault): EndFault {
    const { network } = this.#cluster;
    switch (fault.type) {
      case 'partition':
        return network.partition(...fault.groups);
      case 'brokenLink':
        return network.partition([fault.between[0]], [fault.between[1]]);
      case 'powerCut':
        return this.#cutPower(fault);
      case 'rebuild':
        return this.#loseValidators();
      case 'oneWay':
        return network.cut(fault.from, fault.to);
      case 'network': {
        const { loss = 0, delayMs = 0, jitterMs = 0, duplication = 0 } = fault;
        return network.worsen({ loss, delayMs, jitterMs, duplication });
      }
      case 'slowLink':
        return network.slow(fault.from, fault.to, fault.delayMs);
      case 'serverDown':
        return this.#cluster.stopServer();
      case 'interrupt':
        return new Interrupt(fault, this.#cluster, this.#monitor.trace, (injectedFault) => this.#start(injectedFault))
          .end;
      default:
        return this.#injectOnNode(fault);
    }
  }

  #injectOnNode(fault: Extract<Fault, { readonly node: string }>): EndFault {
    const cluster = this.#cluster;
    const { node } = fault;
    switch (fault.type) {
      case 'crash':
        return this.#crash(node, fault.disk);
      case 'keyLoss':
      case 'theft':
        return this.#loseKeys(node, fault.disk);
      case 'diskLoss': {
        const restart = this.#crash(node, 'keep');
        cluster.replaceDisk(node);
        return restart;
      }
      case 'keyRestore':
        return this.#restoreKeysLater(fault);
      case 'killActor':
        // The request is not awaited, because it completes only when virtual time advances.
        void cluster.killActor(node, fault.actor);
        return noop;
      case 'throttle':
        return cluster.network.throttle(node, fault.kbit);
      case 'stall':
        cluster.clockOf(node)?.stall(fault.forMs);
        return noop;
      case 'suspend':
        cluster.clockOf(node)?.suspend(fault.forMs);
        return noop;
      case 'stepClock':
        cluster.stepClock(node, fault.byMs);
        return noop;
      case 'disconnect':
        return cluster.disconnect(node);
      case 'fullDisk':
        return cluster.fillDisk(node);
      case 'traitor':
        return cluster.betray(node, fault.deed);
    }
  }

  /** A node's store syncs every write, so only the servers that an application uses can have unsynced writes. */
  #cutPower({ nodes, clocks }: Extract<Fault, { readonly type: 'powerCut' }>): EndFault {
    const restarts = nodes.map((node) => this.#crash(node, 'keep'));
    for (const node of nodes)
      if (clocks === 'lose') this.#cluster.removeClockBattery(node);
      else if (clocks !== 'keep') this.#cluster.setClock(node, bootClockErrorsMs[clocks]);
    return () => {
      for (const restart of restarts) restart();
    };
  }

  #loseValidators(): EndFault {
    const { operator } = this.#monitor;
    const restarts = operator.validators.map((node) => this.#crash(node, 'keep'));
    return () => {
      operator.rebuild();
      for (const restart of restarts) restart();
    };
  }

  #restoreKeysLater({ files, node }: Extract<Fault, { readonly type: 'keyRestore' }>): EndFault {
    const backup = this.#cluster.disk(node).image();
    const prefixes = {
      database: [keyEntryPrefix],
      secrets: [secretEntryPrefix],
      both: [keyEntryPrefix, secretEntryPrefix],
    };
    return () => {
      const restart = this.#crash(node, 'keep');
      this.#cluster.restoreEntries(node, backup, prefixes[files]);
      restart();
    };
  }

  #loseKeys(node: string, disk: 'keep' | 'lose'): EndFault {
    const restart = this.#crash(node, 'keep');
    return () => {
      if (disk === 'lose') this.#cluster.replaceDisk(node);
      this.#monitor.operator.replaceKeys(node);
      restart();
    };
  }

  #crash(node: string, disk: 'keep' | 'lose' | 'tear'): EndFault {
    const cluster = this.#cluster;
    this.#activeCrashes.set(node, (this.#activeCrashes.get(node) ?? 0) + 1);
    if (disk === 'keep') cluster.crash(node);
    else if (cluster.isRunning(node)) cluster.crashInWrite(node, disk);
    return () => {
      const remainingFaults = (this.#activeCrashes.get(node) ?? 1) - 1;
      this.#activeCrashes.set(node, remainingFaults);
      if (remainingFaults > 0) return;
      // A node that was set to crash during a write is still running if it has not written anything, so crash it now.
      cluster.crash(node);
      this.#monitor.start(node);
    };
  }
}
