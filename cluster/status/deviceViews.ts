/** Decides which remote devices a cluster view has to query, because each query costs a device a few kilobytes. */
import { NoRespondersError } from '../../bus/errors.ts';
import type { FleetReport } from './fleetReport.ts';
import type { NodeView, TimedEpoch } from './view.ts';

export type ListedNode = Pick<NodeView, 'name' | 'role' | 'process'>;

export interface DeviceSelection {
  /** Whether a validator's word is enough for a healthy device. Its view then has no supervision tree. */
  readonly summarizesDevices?: boolean;
  /** Whether a device's recent reply is reused, for a caller that polls. */
  readonly reusesReplies?: boolean;
  /** A node that is queried in any case. */
  readonly focus?: string | undefined;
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
  readonly nowMs: number;
  readonly query: (device: ListedNode) => Promise<NodeView>;
}

const noReplies = { tree: undefined, epoch: undefined, election: undefined, trouble: undefined };

const currentEpoch = (nodes: readonly NodeView[]): TimedEpoch | undefined =>
  nodes.flatMap(({ epoch }) => (epoch?.synchronized ? epoch : [])).sort((a, b) => b.term - a.term)[0];

export class DeviceViews {
  readonly #replies = new Map<
    string,
    { readonly view: NodeView; readonly atMs: number; readonly wasHealthy: boolean }
  >();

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
    const { nowMs, report, selection } = round;
    const { name } = device;
    if (name === selection.focus || !report?.isOnline(name)) return undefined;
    const isHealthy = report.isHealthy(name);
    const reply = this.#replies.get(name);
    const isReusable =
      reply?.wasHealthy === isHealthy && nowMs - reply.atMs < (isHealthy ? healthyReplyAgeMaxMs : replyAgeMaxMs);
    if (!isReusable && !(isHealthy && selection.summarizesDevices)) return undefined;
    const validators = await round.validators;
    const epoch = currentEpoch(validators);
    if (isReusable) return epoch && reply.view.epoch?.synchronized ? { ...reply.view, epoch } : reply.view;
    return epoch && { ...device, ...noReplies, ...report.summarize(name, validators, epoch) };
  }

  async #query(device: ListedNode, { nowMs, query, report, selection }: DeviceRound): Promise<NodeView> {
    const view = await query(device);
    if (selection.reusesReplies && view.trouble === undefined)
      this.#replies.set(device.name, { view, atMs: nowMs, wasHealthy: report?.isHealthy(device.name) === true });
    else this.#replies.delete(device.name);
    return view;
  }
}
