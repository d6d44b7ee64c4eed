/**
 * The health check of the secret-sharing service: can a share holder who contacts this validator get a share? One
 * validator, the primary, stores the shares, and the others redirect requests to it.
 */
import { askVerb } from '../../bus/askVerb.ts';
import { IsochronError } from '../../protocol/errors.ts';
import type { Fix, HealthCheck } from '../../protocol/health.ts';
import { deadline } from '../../timing/waiting.ts';
import { primaryFromRedirect } from '../delivery/forward.ts';
import { messageOf } from '../errors.ts';
import { isStoppedOrFailed, showLogFix, startChildFix } from '../status/health.ts';
import { checkResultBuilders, DebouncedFault, findChild, type Monitor, type MonitoredNode } from './monitor.ts';

/** The grace period before an outage is reported. Another validator replaces a failed primary within this time. */
const failoverMs = 10_000;
const probeTimeoutMs = 5_000;

const { ok, problem, unknown } = checkResultBuilders('deliveries');

export class DeliveriesMonitor implements Monitor {
  readonly #node: MonitoredNode;
  readonly #outage: DebouncedFault;
  /** The validator that served the last probe, or why none did. Undefined if no probe was sent. */
  #lastProbeResult: { readonly primary: string } | { readonly error: unknown } | undefined;

  constructor(node: MonitoredNode) {
    this.#node = node;
    this.#outage = new DebouncedFault(node.world.clock, failoverMs);
  }

  async probe(): Promise<void> {
    // Skip the probe while deliveries are idle, because a request would load the delivery code and create its database.
    const isInUse = findChild(this.#node, 'deliveries')?.state.startsWith('serving') === true;
    try {
      const { clock } = this.#node.world;
      this.#lastProbeResult = isInUse
        ? { primary: await deadline(clock, probeTimeoutMs, () => this.#findPrimary()) }
        : undefined;
    } catch (error) {
      this.#lastProbeResult = { error };
    }
    this.#outage.observe(this.#lastProbeResult !== undefined && 'error' in this.#lastProbeResult);
  }

  async #findPrimary(): Promise<string> {
    const { askOwnNode, world } = this.#node;
    try {
      await askOwnNode('delivery.ready', {});
      return world.identity.name;
    } catch (error) {
      const primary = primaryFromRedirect(error);
      if (primary === undefined) throw error;
      await askVerb(world.bus, primary, 'delivery.ready', {});
      return primary;
    }
  }

  check(): HealthCheck {
    const actor = findChild(this.#node, 'deliveries');
    if (actor !== undefined && isStoppedOrFailed(actor))
      return problem('failed', `cannot deliver shares: ${actor.id} is ${actor.status}`, startChildFix(actor.id));
    if (actor?.status !== 'running') return unknown('starting');
    if (actor.state === 'draining') {
      const resumeDeliveriesFix = {
        advice: 'replace the node, or resume deliveries',
        command: ['send', actor.id, 'operator.resume'],
      };
      return problem('warning', 'not delivering shares: an operator drained this validator', resumeDeliveriesFix);
    }
    if (actor.state === 'idle') return ok();
    const result = this.#lastProbeResult;
    if (result !== undefined && 'primary' in result) return ok(`served by ${result.primary}`);
    if (result === undefined || !this.#outage.isConfirmed)
      return unknown('looking for the validator that serves deliveries');
    return problem('failed', `cannot deliver shares: ${messageOf(result.error)}`, this.#fixFor(result.error));
  }

  #fixFor(error: unknown): Fix {
    const code = error instanceof IsochronError ? error.code : '';
    if (code === 'STORE_UNREADABLE') return { advice: 'restore a backup', command: ['delivery', 'restore'] };
    if (code.startsWith('STORE_')) return showLogFix(this.#node.world.identity.name);
    return { advice: 'start or reconnect the missing validators and their nats-servers', command: ['servers'] };
  }
}
