/**
 * Works around a fault of nats-server 2.9. After a reload, it does not pass its subscription for JetStream replies to
 * routes that are opened later, so its clients' requests to those peers time out forever. Another reload repairs that.
 */
import type { Clock } from '../../../timing/clock.ts';
import { Timeout } from '../../../timing/timeout.ts';

/**
 * Refused and duplicate routes close within this time. Peers retry a route every second, and a reload must not coincide
 * with that.
 */
const routeSettleMs = 500;

export class RouteRepair {
  readonly #reload: () => void;
  readonly #timeout: Timeout;
  readonly #newRouteIds = new Set<string>();
  #isAffectedVersion = false;
  #hasReloaded = false;

  constructor(clock: Clock, reload: () => void) {
    this.#timeout = new Timeout(clock);
    this.#reload = reload;
  }

  onLogLine(line: string): void {
    this.#isAffectedVersion ||= /\[INF\] +Version: +2\.9\./.test(line);
    this.#hasReloaded ||= line.includes('Reloaded server configuration');
    if (!this.#isAffectedVersion || !this.#hasReloaded) return;
    const [, routeId, change] = / - rid:(\d+) - Router? connection (created|closed)/.exec(line) ?? [];
    if (routeId === undefined) return;
    if (change === 'created') this.#newRouteIds.add(routeId);
    else this.#newRouteIds.delete(routeId);
    if (this.#newRouteIds.size === 0) this.#timeout.cancel();
    else if (!this.#timeout.isPending) this.#timeout.start(routeSettleMs, () => this.#repair());
  }

  stop(): void {
    this.#timeout.cancel();
  }

  #repair(): void {
    this.#newRouteIds.clear();
    this.#reload();
  }
}
