/**
 * Decides whether this validator can do a leader's job, which is to send beacons and to derive and store the devices'
 * keys. A leader that cannot do so steps down for a fitter validator, and the fittest validator leads if none can.
 * The fitness is `full`, `time` if the validator can only broadcast the time, or `none`.
 */
import type { Fitness } from '../../protocol/time/verbs.ts';
import { every } from '../../timing/waiting.ts';
import { isBeaconActorUpFact, isKeyActorUpFact } from '../facts.ts';
import { keyring } from '../identity/keyring.ts';
import type { NodeActorWorld } from '../world.ts';
import { isEpochTooFarAhead } from './epochAhead.ts';

interface FitnessReport {
  readonly fitness: Fitness;
  /** What prevents the validator from doing the whole job. */
  readonly reason?: string;
}

const checkFitness = (world: NodeActorWorld): FitnessReport => {
  const { facts, store } = world;
  if (isEpochTooFarAhead(world)) return { fitness: 'none', reason: 'its epoch is too far ahead of the cluster time' };
  if (facts.get(isBeaconActorUpFact) === false) return { fitness: 'none', reason: 'its beacon actor is not running' };
  if (facts.get(isKeyActorUpFact) === false) return { fitness: 'time', reason: 'its keyRotation actor is not running' };
  // A nearly full disk can accept the small writes that clear `failure`, and still reject the keys.
  if (store.failure !== undefined || keyring.of(world).hasSaveFailed)
    return { fitness: 'time', reason: 'it cannot write to its disk' };
  return { fitness: 'full' };
};

export class FitnessMonitor {
  readonly #world: NodeActorWorld;
  #fitness: Fitness = 'full';

  constructor(world: NodeActorWorld) {
    this.#world = world;
  }

  get fitness(): Fitness {
    return this.#fitness;
  }

  /** Reports a change once two consecutive checks agree, so that a restart or one failed write causes no election. */
  watch(signal: AbortSignal, onChange: (fitness: Fitness) => void): void {
    const { clock, config, log } = this.#world;
    let lastResult = this.#fitness;
    const check = (): void => {
      const { fitness, reason } = checkFitness(this.#world);
      const isConfirmed = fitness === lastResult;
      lastResult = fitness;
      if (!isConfirmed || fitness === this.#fitness) return;
      this.#fitness = fitness;
      if (reason === undefined) log.info('fit_to_lead');
      else log.warn('unfit_to_lead', { reason });
      onChange(fitness);
    };
    every(clock, config.parameters.electionTimeoutMs, check, signal);
  }
}
