/**
 * Checks that a node's radio delivers channel measurements, which the sampler actor collects in windows of frames.
 * Without them, keys are silently derived from public bits instead of the channel.
 */
import { membersFact, presenceFact } from '../../actors/facts.ts';
import { windowSpacingMs } from '../../actors/radio/schedule.ts';
import { askVerb } from '../../bus/askVerb.ts';
import { errorText } from '../../protocol/errors.ts';
import type { Fix, HealthCheck } from '../../protocol/health.ts';
import type { HardwareStatus } from '../../protocol/radio/verbs.ts';
import { deadline } from '../../timing/waiting.ts';
import { isStoppedOrFailed, showLogFix, startChildFix } from '../status/health.ts';
import { checkResultBuilders, DebouncedFault, findChild, type Monitor, type MonitoredNode } from './monitor.ts';

const { ok, problem, unknown } = checkResultBuilders('radio');

/** How long a radio may deliver nothing. It covers a restart of the sampler, or of the node at the other end. */
const noFramesGraceMs = 6_000;
/** The number of epochs for which unusable measurements are tolerated. The sampler waits up to one epoch to retry. */
const faultGraceEpochs = 2;
const statusTimeoutMs = 2_000;

const radioFix: Fix = { advice: 'check the radios at both ends of the link', command: ['hardware'] };

export class RadioMonitor implements Monitor {
  readonly #node: MonitoredNode;
  readonly #noFramesFault: DebouncedFault;
  /** Raw samples are decoded only in measurement windows, so their frames pause for as long as the windows are apart. */
  readonly #noWindowFramesFault: DebouncedFault;
  readonly #unusableDataFault: DebouncedFault;
  /** The sink is the radio's transmitting side, and the source is its receiving side. */
  readonly #sinkFault: DebouncedFault;
  readonly #sourceFault: DebouncedFault;
  #lastFrameCount = 0;
  /** The latest fault. It is remembered here because the sampler's status omits it while the sampler is retrying. */
  #lastFault: string | null = null;
  #result = unknown('no window has been measured yet');

  constructor(node: MonitoredNode) {
    const { clock, config } = node.world;
    this.#node = node;
    this.#noFramesFault = new DebouncedFault(clock, noFramesGraceMs);
    const spacingMs = windowSpacingMs(config.parameters, config.parameters.epochDurationMs);
    this.#noWindowFramesFault = new DebouncedFault(clock, Math.max(noFramesGraceMs, spacingMs));
    this.#sinkFault = new DebouncedFault(clock, noFramesGraceMs);
    this.#sourceFault = new DebouncedFault(clock, noFramesGraceMs);
    this.#unusableDataFault = new DebouncedFault(
      clock,
      noFramesGraceMs + faultGraceEpochs * config.parameters.epochDurationMs,
    );
  }

  async probe(): Promise<void> {
    const { askOwnNode, world } = this.#node;
    const { name } = world.identity;
    const fetchStatus = () =>
      askVerb({ ask: (_, verb, request) => askOwnNode(verb, request) }, name, 'hardware.status', {});
    try {
      this.#result = this.#evaluate(await deadline(world.clock, statusTimeoutMs, fetchStatus, { what: 'the sampler' }));
    } catch (error) {
      this.#noFramesFault.observe(true);
      const reason = `the sampler does not respond: ${errorText(error)}`;
      this.#result = this.#noFramesFault.isConfirmed ? problem('failed', reason, showLogFix(name)) : unknown(reason);
    }
  }

  suspectsFault(): boolean {
    return this.#faults.some(({ isPresent }) => isPresent);
  }

  get #faults(): readonly DebouncedFault[] {
    return [
      this.#noFramesFault,
      this.#noWindowFramesFault,
      this.#unusableDataFault,
      this.#sinkFault,
      this.#sourceFault,
    ];
  }

  check(): HealthCheck {
    const sampler = findChild(this.#node, 'sampler');
    if (sampler === undefined || !isStoppedOrFailed(sampler)) return this.#result;
    return problem(
      'failed',
      `the channel is not measured: ${sampler.id} is ${sampler.status}`,
      startChildFix(sampler.id),
    );
  }

  #evaluate(status: HardwareStatus): HealthCheck {
    if (this.#node.system.facts.get(membersFact)?.all.every(({ role }) => role !== 'device')) {
      // A device that is added later gets the full grace periods.
      for (const fault of this.#faults) fault.observe(false);
      return ok('the cluster has no device, so there is no channel to measure');
    }
    const { epoch, peerFrames: frames = 0, reason, sinkProblem, sourceProblem, trouble: fault } = status;
    this.#lastFault = reason === null ? null : (fault ?? this.#lastFault);
    const hasNoFrames =
      this.#lastFault === 'deviceLost' || (this.#lastFault === 'tooFewFrames' && frames <= this.#lastFrameCount);
    this.#lastFrameCount = frames;
    const outage =
      status.format === 'iq' && this.#lastFault === 'tooFewFrames' ? this.#noWindowFramesFault : this.#noFramesFault;
    // A confirmed outage persists until a window is measured, even if a few frames arrive.
    const isOut = hasNoFrames || (outage.isConfirmed && this.#lastFault === 'tooFewFrames');
    this.#noFramesFault.observe(isOut);
    this.#noWindowFramesFault.observe(isOut);
    this.#unusableDataFault.observe(reason !== null);
    this.#sinkFault.observe(typeof sinkProblem === 'string');
    this.#sourceFault.observe(typeof sourceProblem === 'string');
    if (this.#sinkFault.isConfirmed) return problem('failed', `the radio cannot transmit: ${sinkProblem}`, radioFix);
    if (outage.isConfirmed) return problem('failed', `the radio delivers nothing: ${reason}`, radioFix);
    if (this.#sourceFault.isConfirmed)
      return problem('warning', `the radio's source is faulty: ${sourceProblem}`, radioFix);
    if (this.#unusableDataFault.isConfirmed)
      return problem('warning', `the radio's measurements are unusable: ${reason}`, radioFix);
    if (hasNoFrames || epoch === null) return unknown(reason ?? 'no window has been measured yet');
    // A simulated radio computes frames for every member, even for one that has never run.
    if (status.source.startsWith('sim:') && !this.#reachesDevice)
      return ok('no device is connected, so there is no channel to measure');
    return ok('measuring the channel');
  }

  get #reachesDevice(): boolean {
    const { system, world } = this.#node;
    const names = [world.identity.name, ...(system.facts.get(presenceFact)?.connected ?? [])];
    return names.some((name) => system.facts.get(membersFact)?.byName(name)?.role === 'device');
  }
}
