/** Decides which remote devices a cluster view has to query, because each query costs a device a few kilobytes. */
import { NoRespondersError } from '../../bus/errors.ts';
import type { FleetReport } from './fleetReport.ts';
import { pauseAfterMs } from './pacing.ts';
import type { NodeView, TimedEpoch } from './view.ts';

export type ListedNode = Pick<NodeView, 'name' | 'role' | 'process'>;

export interface DeviceSelection {
  /** Whether a validator's word is enough for a healthy device. Its view then has no supervision tree. */
  readonly summarizesDevices?: boolean;
  /** Whether a device's recent reply is reused, for a caller that polls. */
  readonly reusesReplies?: boolean;
  /** Whether a device on a slow link is queried less often, for a caller that polls. `reusesReplies` implies it. */
  readonly pacesDevices?: boolean;
  /** A node that is neither summarised nor reused for longer than its link requires. */
  readonly focus?: string | undefined;
  /** Describes the caller's other requests to a device. A command gives the device the focus for a while. */
  readonly linkOf?: (device: string) => { readonly commandedAtMs: number; readonly pendingReads: number } | undefined;
}

/** The selection for a caller that polls the whole cluster. */
export const watchingDevices: DeviceSelection = { summarizesDevices: true, reusesReplies: true };

const healthyReplyAgeMaxMs = 300_000;
const replyAgeMaxMs = 30_000;
/** This many absent devices are queried anyway, which finds one that has just returned and costs the others nothing. */
const recheckedDevicesMax = 32;

interface DeviceRound {
  readonly report: FleetReport | undefined;
  readonly selection: DeviceSelection;
  readonly validators: Promise<readonly NodeView[]>;
  readonly clock: { now(): number };
  /** The part of each query's duration that the observer's own link causes. */
  readonly ownRoundTripMs: number;
  readonly query: (device: ListedNode) => Promise<NodeView>;
}

const noReplies = { tree: undefined, epoch: undefined, election: undefined, trouble: undefined };

const currentEpoch = (nodes: readonly NodeView[]): TimedEpoch | undefined =>
  nodes.flatMap(({ epoch }) => (epoch?.synchronized ? epoch : [])).sort((a, b) => b.term - a.term)[0];

interface Reply {
  readonly view: NodeView;
  readonly startMs: number;
  readonly atMs: number;
  /** When the device last replied. A failed query does not make the figures on screen any newer. */
  readonly repliedAtMs: number | undefined;
  readonly wasHealthy: boolean;
  readonly wasOnline: boolean;
  /** The time before which another query would take too much of the link. */
  readonly dueAtMs: number;
  /** Whether a change of the device's state has brought this query forward. */
  readonly wasEarly: boolean;
}

/** A change is shown at once, but not twice in a row, or a device whose state keeps changing would never rest. */
const isResting = (reply: Reply, { clock, report, selection }: DeviceRound): boolean => {
  const { name } = reply.view;
  // Behind a large reply, a query would time out although the device is responding.
  const isDue = clock.now() >= reply.dueAtMs && !selection.linkOf?.(name)?.pendingReads;
  if (isDue || clock.now() < reply.atMs || report?.isGone(name)) return false;
  const hasChanged =
    report !== undefined && (reply.wasHealthy !== report.isHealthy(name) || reply.wasOnline !== report.isOnline(name));
  return !hasChanged || reply.wasEarly;
};

const ageOf = (repliedAtMs: number | undefined, nowMs: number): number | undefined =>
  repliedAtMs === undefined ? undefined : Math.max(0, nowMs - repliedAtMs);

export class DeviceViews {
  readonly #replies = new Map<string, Reply>();

  gather(devices: readonly ListedNode[], round: DeviceRound): Promise<readonly NodeView[]> {
    const { report, selection } = round;
    const goneDevices = devices.filter(({ name }) => report?.isGone(name) && name !== selection.focus);
    const skippedDevices = new Set(goneDevices.slice(recheckedDevicesMax));
    return Promise.all(
      devices.map(async (device) => {
        if (!skippedDevices.has(device)) return (await this.#withoutQuery(device, round)) ?? this.#query(device, round);
        const { code, message } = new NoRespondersError(device.name, 'epoch.get');
        return { ...device, ...noReplies, trouble: { code, message } };
      }),
    );
  }

  async #withoutQuery(device: ListedNode, round: DeviceRound): Promise<NodeView | undefined> {
    const { clock, report, selection } = round;
    const { name } = device;
    const reply = this.#replies.get(name);
    const isHealthy = report?.isHealthy(name) === true;
    const commandedAtMs = selection.linkOf?.(name)?.commandedAtMs ?? Number.NEGATIVE_INFINITY;
    if (reply !== undefined && reply.startMs < commandedAtMs) return undefined;
    const hasFocus = name === selection.focus || clock.now() - commandedAtMs < replyAgeMaxMs;
    const mayRelyOnReport = !hasFocus && report?.isOnline(name) === true;
    const isRecent =
      selection.reusesReplies === true &&
      reply?.view.trouble === undefined &&
      reply?.wasHealthy === isHealthy &&
      clock.now() - reply.atMs < (isHealthy ? healthyReplyAgeMaxMs : replyAgeMaxMs);
    const isReusable = reply !== undefined && ((mayRelyOnReport && isRecent) || isResting(reply, round));
    if (!isReusable && !(mayRelyOnReport && isHealthy && selection.summarizesDevices)) return undefined;
    const validators = await round.validators;
    const epoch = currentEpoch(validators);
    if (!isReusable) return epoch && { ...device, ...noReplies, ...report?.summarize(name, validators, epoch) };
    // A synchronised device has moved on with the validators, unless it was ahead of them.
    const ownEpoch = reply.view.epoch;
    const hasCurrentEpoch = epoch !== undefined && ownEpoch?.synchronized && ownEpoch.epoch <= epoch.epoch + 1;
    return { ...reply.view, ...(hasCurrentEpoch && { epoch }), ageMs: ageOf(reply.repliedAtMs, clock.now()) };
  }

  async #query(device: ListedNode, round: DeviceRound): Promise<NodeView> {
    const { clock, ownRoundTripMs, query, report, selection } = round;
    const { name } = device;
    const startMs = clock.now();
    const view = await query(device);
    if (!selection.reusesReplies && !selection.pacesDevices) return view;
    const atMs = clock.now();
    const durationMs = atMs - startMs - ownRoundTripMs;
    const lastReply = this.#replies.get(name);
    const debtMs = Math.max(0, (lastReply?.dueAtMs ?? 0) - startMs);
    const repliedAtMs = view.trouble === undefined ? atMs : lastReply?.repliedAtMs;
    // The server replies for a device without a connection.
    const isFree = view.trouble?.code === 'NO_RESPONDERS';
    const pauseMs = isFree ? 0 : pauseAfterMs(durationMs);
    this.#replies.set(name, {
      view,
      startMs,
      atMs,
      repliedAtMs,
      wasHealthy: report?.isHealthy(name) === true,
      wasOnline: report?.isOnline(name) === true,
      dueAtMs: pauseMs === 0 ? 0 : atMs + Math.min(debtMs, pauseMs) + pauseMs,
      wasEarly: debtMs > 0,
    });
    return pauseMs === 0 ? view : { ...view, ageMs: ageOf(repliedAtMs, atMs) };
  }
}
