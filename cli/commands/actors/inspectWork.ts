/** The sections of `isochron inspect` that show pending work, each with the command that unblocks it. */
import type { ActorAddress, Connection } from '../../../cluster/actorRouting.ts';
import type { PendingWork, WorkItem } from '../../../protocol/supervisor/verbs.ts';
import { unfinishedJobStates } from '../../../protocol/supervisor/workText.ts';
import { type ProgressContext, requestKeys } from '../../keyListing.ts';
import type { Paint } from '../../output.ts';
import { plain } from '../../render/text.ts';
import { workLines } from '../../render/work.ts';

const jobsPerStateMax = 10;

/** Counts a pool's jobs, and returns the oldest ones in each unfinished state. */
export const fetchJobs = async (context: ProgressContext, connection: Connection, address: ActorAddress) => {
  const request = { details: true, work: true, order: 'oldest', limit: jobsPerStateMax } as const;
  const fetchPage = (state?: string) => requestKeys(context, connection, address, { ...request, state });
  const { jobStates: states = {} } = await fetchPage();
  const pages = await Promise.all(unfinishedJobStates.filter((state) => state in states).map(fetchPage));
  const items = pages.flatMap(({ actors = [] }) => actors.flatMap(({ work = [] }) => work));
  return { states, work: [...new Map(items.map((item) => [item.name, item])).values()] };
};

interface WorkSection {
  readonly id: string;
  readonly key: string | undefined;
  readonly pending: PendingWork | undefined;
  readonly jobs: Awaited<ReturnType<typeof fetchJobs>> | undefined;
  readonly nowMs: number;
  readonly commandOf: (args: string[]) => string;
}

export const workSectionLines = (section: WorkSection, paint: Paint): readonly string[] => {
  const { pending, jobs, nowMs } = section;
  const items = jobs?.work ?? pending?.work ?? [];
  const counts = Object.entries(jobs?.states ?? {}).map(([state, count]) => `${count} ${state}`);
  if (items.length + counts.length === 0) return [];
  return [
    `\n${paint('bold', jobs === undefined ? 'work' : 'jobs')}`,
    ...(counts.length === 0 ? [] : [plain(counts.join(', '))]),
    ...workLines(items, nowMs, paint),
    ...(pending?.omitted ? [`… and ${pending.omitted} more`] : []),
    ...hintsFor(jobs?.work ?? pending?.work ?? [], section).map((hint) => paint('dim', plain(hint))),
  ];
};

const hintsFor = (items: readonly WorkItem[], { id, key, commandOf }: WorkSection): readonly string[] => {
  const job = items.find(({ kind, state }) => kind === 'job' && unfinishedJobStates.includes(state));
  if (job?.state === 'waiting' && key !== undefined)
    return [`see which jobs hold the workers with: ${commandOf(['inspect', id])}`];
  if (job !== undefined) return [`cancel a job with: ${commandOf(['stop', id, '--key', job.name])}`];
  const [task, ...otherTasks] = items.filter(({ kind, state }) => kind === 'task' && state === 'running');
  if (task === undefined) return [];
  const name = otherTasks.some((other) => other.name === task.name) ? (task.id ?? task.name) : task.name;
  return [
    `interrupt a task with: ${commandOf(['stop', id, ...(key === undefined ? [] : ['--key', key]), '--task', name])}`,
  ];
};
