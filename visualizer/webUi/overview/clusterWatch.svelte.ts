/** Polls the cluster state, once per second while the tab is visible. */
import { Gatherer, type GatherSelection } from '../../../cluster/status/gather.ts';
import { Timeline, type TimelineHistory } from '../../../cluster/status/timeline.ts';
import {
  type ClusterView,
  describeAbsence,
  formatNameList,
  isNatsServer,
  isRemoteDevice,
  isResponding,
  type NodeView,
  nodeStatusOf,
} from '../../../cluster/status/view.ts';
import type { TreeNode } from '../../../protocol/supervisor/verbs.ts';
import type { BrowserBus } from '../bus.ts';
import { ConnectionMonitor } from '../connectionMonitor.svelte.ts';
import type { ActorLiveness } from '../source.ts';
import { hostId } from '../supervision/branches.ts';
import { durationSummary } from '../text.ts';

const intervalMs = 1_000;
/** The polling interval in a background tab. */
const backgroundTabPollMs = 15_000;
/** The connection timeout. A single poll can wait up to 3 s for unresponsive nodes. */
const silenceMsMax = 8_000;
/** A timer gap longer than this means that the tab was suspended. It is shorter than the request timeout. */
const suspendGapMs = 800;
const backgroundTabSuspendGapMs = 65_000;

export class ClusterWatch {
  view = $state.raw<ClusterView>();
  /** Incremented on every poll, because Svelte cannot observe changes inside the timeline. */
  revision = $state(0);
  readonly timeline = new Timeline();
  readonly connection = new ConnectionMonitor(silenceMsMax);
  /** What the current page shows of the devices. The validators' report is enough for the others. */
  devices: Pick<GatherSelection, 'focus' | 'summarizesDevices'> = { summarizesDevices: true };
  /** Resolves after the first poll, which shows which devices are remote. */
  readonly firstPoll: Promise<void>;
  readonly #bus: BrowserBus;
  readonly #hasMembers: boolean;
  readonly #gatherer: Gatherer;
  #timer: ReturnType<typeof setTimeout> | undefined;

  /** `hasMembers` is false for standalone applications, which have no member list and are discovered through NATS. */
  constructor(bus: BrowserBus, { hasMembers }: { readonly hasMembers: boolean }) {
    this.#bus = bus;
    this.#hasMembers = hasMembers;
    const find = hasMembers ? undefined : () => bus.programs();
    this.#gatherer = new Gatherer({ bus, clock: Date, find });
    // Load the timeline from before this page was opened. It is available only if `isochron up` serves the UI.
    const whenLoaded = hasMembers ? bus.fetchHistory('timeline') : Promise.resolve(undefined);
    this.firstPoll = whenLoaded.then((history) => {
      if (history !== undefined) this.timeline.prependHistory(history as TimelineHistory);
      return this.#poll();
    });
    document.addEventListener('visibilitychange', this.#onVisibilityChange);
  }

  /** Whether the membership is known and does not list this process. An application has no membership. */
  isNonMember(name: string): boolean {
    const members = this.#hasMembers ? (this.view?.nodes.filter(({ role }) => role !== undefined) ?? []) : [];
    return members.length > 0 && name !== hostId && !isNatsServer(name) && members.every((node) => node.name !== name);
  }

  /** Reports whether a node, a server process or an actor is running, and if not, why. */
  livenessOf(id: string): ActorLiveness {
    if (this.connection.isLost) return { kind: 'lost' };
    const { host, nodes = [] } = this.view ?? {};
    const node = nodes.find(({ name }) => name === id.split('/', 1)[0]);
    // Applications are discovered again in each poll, so a process that has exited is missing from the view.
    if (node === undefined && nodes.length > 0 && !this.#hasMembers)
      return { kind: 'down', text: 'is not responding', isFailure: true };
    if (node !== undefined && !isResponding(node))
      return {
        kind: 'down',
        text: describeAbsence(node, false).slice(node.name.length + 1),
        isFailure: nodeStatusOf(node) !== 'stopped',
      };
    const actor = findTreeNode([node?.tree, node?.process, host], id);
    if (actor === undefined || actor.status === 'running')
      return { kind: 'live', isPolled: node !== undefined && this.#isPolled(node) };
    const { lastExit, status } = actor;
    const reason = lastExit?.detail ?? lastExit?.type;
    const text = reason === undefined || status === 'stopped' ? `is ${status}` : `is ${status}: ${reason}`;
    return { kind: 'down', text, isFailure: status !== 'stopped', subject: id };
  }

  /** Says how old the figures of the devices are that the last poll has not queried. It is empty if there are none. */
  get ageNotice(): string {
    const nodes = (this.view?.nodes ?? []).filter(
      (node) => node.ageMs !== undefined || (this.#isPolled(node) && node.tree !== undefined),
    );
    if (nodes.length === 0) return '';
    const ageMs = Math.max(
      ...nodes.map(({ ageMs = 0, name }) => Math.max(ageMs, this.#bus.slowDevices.shownAgeMs(name))),
    );
    const reason = nodes.some(this.#isPolled) ? ' Devices on slow links are polled less often.' : '';
    const names = formatNameList(nodes.map(({ name }) => name));
    return `The figures of ${names} are up to ${durationSummary(ageMs)} old.${reason}`;
  }

  #isPolled = ({ name }: NodeView): boolean => this.#bus.slowDevices.linkOf(name)?.isPolled === true;

  #onVisibilityChange = (): void => {
    if (document.hidden || this.#timer === undefined) return;
    clearTimeout(this.#timer);
    void this.#poll();
  };

  async #poll(): Promise<void> {
    this.#timer = undefined;
    // If the poll fails, the last view stays on screen and is marked as stale.
    const suspendDetector = new SuspendDetector();
    const linkOf = (device: string) => this.#bus.slowDevices.linkOf(device);
    const devices = { reusesReplies: true, linkOf, ...this.devices };
    const latestView = await this.#gatherer
      .gather({ trees: true, elections: true, usage: !document.hidden, ...devices })
      .catch(() => undefined);
    const wasSuspended = suspendDetector.stop();
    const failures = [latestView?.hostFailure, ...(latestView?.nodes ?? []).map(({ trouble: failure }) => failure)];
    const hasTimeout = failures.some((failure) => failure?.code === 'ASK_TIMEOUT');
    // Timeouts that occurred while the tab was suspended do not mean that nodes are down.
    const isReliable =
      latestView !== undefined &&
      !(wasSuspended && hasTimeout) &&
      (!hasTimeout || (await this.#bus.isServerReachable()));
    const view = isReliable ? latestView : undefined;
    if (isReliable) this.connection.markAlive();
    if (view !== undefined) {
      this.#bus.slowDevices.names = new Set(view.nodes.filter(isRemoteDevice).map(({ name }) => name));
      this.view = this.timeline.add(view);
      this.revision++;
    }
    this.#timer = setTimeout(() => void this.#poll(), document.hidden ? backgroundTabPollMs : intervalMs);
  }
}

const findTreeNode = (trees: readonly (TreeNode | undefined)[], id: string): TreeNode | undefined => {
  for (const tree of trees) {
    const match = tree?.id === id ? tree : tree && findTreeNode(tree.children, id);
    if (match !== undefined) return match;
  }
  return undefined;
};

/** Detects whether the tab was suspended, for example because the laptop was asleep. */
class SuspendDetector {
  readonly #timer = setInterval(() => this.#checkGap(), suspendGapMs / 4);
  #lastMs = performance.now();
  #wasSuspended = false;

  /** Stops the detector, and returns whether the tab was suspended since the detector was created. */
  stop(): boolean {
    clearInterval(this.#timer);
    this.#checkGap();
    return this.#wasSuspended;
  }

  #checkGap(): void {
    const now = performance.now();
    // Browsers delay timers in background tabs by up to a minute.
    this.#wasSuspended ||= now - this.#lastMs > (document.hidden ? backgroundTabSuspendGapMs : suspendGapMs);
    this.#lastMs = now;
  }
}
