/** Measures what a site uses during one round of the soak test. */
import { readdirSync } from 'node:fs';
import { join } from 'node:path';
import { findServerPids, measureUsage, readResidentMb } from '../../../../bench/cluster/processUsage.ts';
import { readNodeConfig, validatorStoreLogin } from '../../../../cluster/storeLogin.ts';
import type { Clock } from '../../../../timing/clock.ts';
import { checkoutDir } from '../alerts.ts';
import type { Machine } from '../machine.ts';
import type { Site } from '../site.ts';
import type { SoakSite } from './soakSite.ts';
import { loggedValues, type Reading } from './verdict.ts';

/** These streams hold a folder's history, which is kept for longer than a run lasts. */
const historyStreamPattern = /^(?:OBJ_)?replication-/;
/** The tombstones of a record stream are compacted only when there are this many. */
const compactionTombstones = 5_000;

const readProcess = (name: string, pid: number): readonly Reading[] => [
  { name: `${name}: memory, MB`, value: readResidentMb(pid), slack: 0 },
  { name: `${name}: file descriptors`, value: readdirSync(`/proc/${pid}/fd`).length, slack: 5 },
];

/** Counts only the machine's link, because the scrapes would dominate the traffic of its loopback interface. */
const readLinkBytes = ({ host, link }: Machine): number => {
  const [{ stats64 }] = JSON.parse(host.run(`ip -json -statistics link show ${link}`));
  return stats64.rx.bytes + stats64.tx.bytes;
};

/** Measures a node that keeps running until `round` ends, together with its nats-server. */
export const measureMachine = async (machine: Machine, clock: Clock, round: Promise<void>): Promise<Reading[]> => {
  const { name, pid = Number.NaN } = machine;
  const serverPids = name.startsWith('validator') ? findServerPids(pid) : [];
  const startMs = clock.elapsed();
  const startBytes = readLinkBytes(machine);
  const { diskBytes } = await measureUsage([pid, ...serverPids], () => round);
  const durationMs = clock.elapsed() - startMs;
  return [
    ...readProcess(name, pid),
    ...serverPids.flatMap((serverPid) => readProcess(`${name}'s server`, serverPid)),
    { name: `${name}: disk writes, KB/s`, value: diskBytes / durationMs, slack: 0 },
    { name: `${name}: traffic, KB/s`, value: (readLinkBytes(machine) - startBytes) / durationMs, slack: 0 },
  ];
};

/** The table grows if the feed misses the deletions of expired orders. */
export const measureConsumer = ({ consumerPid, consumerLines }: SoakSite): readonly Reading[] => [
  ...readProcess('consumer', consumerPid),
  { name: 'consumer: rows', value: Number(loggedValues(consumerLines, 'batch_applied', 'rows').at(-1)), slack: 10 },
];

const slackOf = (stream: string): number => {
  if (historyStreamPattern.test(stream)) return Number.POSITIVE_INFINITY;
  return stream.includes('-records-') ? compactionTombstones : 100;
};

export const countMessages = async (site: Site, { dir, host }: Machine): Promise<Reading[]> => {
  const login = JSON.stringify(validatorStoreLogin(dir, readNodeConfig(dir)));
  const program = join(checkoutDir, 'test/support/cluster/countMessages.mjs');
  const { code, stdout, text } = await site.run(host, [process.execPath, program, login]);
  if (code !== 0) throw new Error(`the streams could not be listed: ${text}`);
  const counts: Record<string, number> = JSON.parse(stdout);
  return Object.entries(counts).map(([stream, value]) => ({
    name: `${stream}: messages`,
    value,
    slack: slackOf(stream),
  }));
};
