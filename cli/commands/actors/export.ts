/** `isochron export <what>` prints a statechart as SVG, as a Mermaid diagram or as its JSON definition. */

import { spawnSync } from 'node:child_process';
import { existsSync, statSync, writeFileSync } from 'node:fs';
import { resolve } from 'node:path';
import { Worker } from 'node:worker_threads';
import { requestForActor, resolveAddress } from '../../../cluster/actorRouting.ts';
import { connectTarget } from '../../../cluster/connect.ts';
import { FileError, UsageError } from '../../../cluster/errors.ts';
import { checkModule, explainImportError, selectMachine } from '../../../cluster/machineFile.ts';
import { resolveTarget } from '../../../cluster/target.ts';
import { isTypeScriptFile } from '../../../cluster/userModule.ts';
import { resolveCompiledModule } from '../../../runtime/base/builtModule.ts';
import { toPlainDefinition } from '../../../runtime/observability/plain.ts';
import type { Clock } from '../../../timing/clock.ts';
import { activePaths } from '../../../visualizer/chart/activity.ts';
import { chartSvg } from '../../../visualizer/chart/chartSvg.ts';
import type { Elk, ElkGraph } from '../../../visualizer/chart/elk.ts';
import { type Layout, layOut } from '../../../visualizer/chart/layOut.ts';
import { renderMermaid } from '../../../visualizer/chart/mermaid.ts';
import { findSavedLayout } from '../../../visualizer/chart/savedLayouts.ts';
import { readStatechart, type Statechart } from '../../../visualizer/chart/statechart.ts';
import type { Arguments } from '../../arguments.ts';
import { chooseTarget } from '../../commandTarget.ts';
import { type Context, interactiveTimeout } from '../../context.ts';
import type { ExportedMachine, ModuleReply } from '../../export/moduleThread.ts';
import { assertNotAnInput } from '../../outputFile.ts';

export const run = async (context: Context, args: Arguments<'export'>): Promise<undefined> => {
  const { json } = context.output;
  if ([json, args.svg, args.mermaid].filter(Boolean).length > 1) {
    throw new UsageError('choose only one of --svg, --mermaid or --json');
  }
  assertNotAnInput(context.cwd, '--output', args.output, [args.what]);
  const statechart = await loadStatechart(context, args.what, args.name);
  const text = await renderStatechart(context, statechart, args);
  const file = args.output;
  if (file === undefined) context.output.document(text);
  else writeFileSync(resolve(context.cwd, file), text);
};

const renderStatechart = async (
  context: Context,
  statechart: LoadedStatechart,
  args: Arguments<'export'>,
): Promise<string> => {
  const { chart, definition, value } = statechart;
  if (context.output.json) return `${JSON.stringify({ name: chart.name, definition, value })}\n`;
  if (args.mermaid) return `${renderMermaid(chart)}\n`;
  return renderSvg(context, statechart, args.theme);
};

// ── Finding the statechart ──────────────────────────────────────────────────

interface LoadedStatechart {
  readonly chart: Statechart;
  readonly definition: unknown;
  /** The state value, if the statechart belongs to a running actor. */
  readonly value?: unknown;
}

const loadStatechart = async (
  context: Context,
  source: string,
  name: string | undefined,
): Promise<LoadedStatechart> => {
  const file = resolve(context.cwd, source);
  const isFile = existsSync(file) && statSync(file).isFile();
  if (isFile || /\.[cm]?[jt]sx?$/.test(source)) return loadMachineFromFile(file, name, context.clock);
  if (name !== undefined) throw new UsageError(`--name selects a machine from a file, but there is no file ${source}`);
  return source.includes('/') ? fetchActorMachine(context, source) : loadBuiltInMachine(source);
};

const loadBuiltInMachine = async (name: string): Promise<LoadedStatechart> => {
  const { allMachines } = await import('../../allMachines.ts');
  const machine = Object.hasOwn(allMachines, name) ? allMachines[name] : undefined;
  const hint = `machines: ${Object.keys(allMachines).join(', ')}; or name a running actor by its full ID, as isochron ps --all lists it`;
  if (machine === undefined) throw new UsageError(`'${name}' is neither a file nor a machine; ${hint}`);
  return { chart: readStatechart(machine.config, name), definition: toPlainDefinition(machine.config) };
};

const fetchActorMachine = async (context: Context, text: string): Promise<LoadedStatechart> => {
  const preferred = await resolveTarget(context, (warning) => context.output.warn(warning));
  const target = await chooseTarget(context, preferred, 'export', [text]);
  const connection = await connectTarget({ ...context, target });
  const address = await resolveAddress(connection, text);
  const { id } = address;
  const { definition } = await requestForActor(connection, address, 'actor.definition', { id }, interactiveTimeout);
  const { value } = await requestForActor(connection, address, 'actor.snapshot', { id }, interactiveTimeout);
  return { chart: readStatechart(definition, id), definition, value };
};

/** Timeout for importing a module. A module that takes longer is probably blocked forever. */
const importTimeoutMs = 10_000;

/**
 * Loads the machine that a file exports. If there are several, `name` selects one by export name or id.
 * @throws FileError that explains the problem or lists the available machines
 */
const loadMachineFromFile = async (file: string, name: string | undefined, clock: Clock): Promise<ExportedMachine> => {
  checkModule(file);
  const reply = await importInThread(file, clock);
  if ('error' in reply)
    throw new FileError(file, findErrorLocation(file, reply), explainImportError(file, reply.error, reply.code));
  return selectMachine(file, reply, name);
};

/** Imports a module in a worker thread. Its output is redirected to stderr, because stdout carries the result. */
const importInThread = async (file: string, clock: Clock): Promise<ModuleReply> => {
  const thread = new Worker(resolveCompiledModule(new URL('../../export/moduleThread.ts', import.meta.url)), {
    workerData: file,
    stdout: true,
  });
  thread.stdout.pipe(process.stderr, { end: false });
  const reply = await new Promise<ModuleReply>((resolve) => {
    const fail = (error: string): void => resolve({ error, code: '', stack: '' });
    const timer = clock.after(importTimeoutMs, () => fail(`could not be imported within ${importTimeoutMs / 1_000} s`));
    thread.once('message', resolve);
    thread.once('error', (error) => fail(error.message));
    thread.once('exit', () => {
      clock.cancel(timer);
      fail('exited the process during import');
    });
  });
  await thread.terminate();
  return reply;
};

type ImportFailure = Extract<ModuleReply, { error: string }>;

/** Returns the error location, such as `line 3`. For syntax errors, only `node --check` reports one. */
const findErrorLocation = (file: string, { stack }: ImportFailure): string => {
  const text =
    stack.startsWith('SyntaxError') && !isTypeScriptFile(file)
      ? spawnSync(process.execPath, ['--check', file]).stderr.toString()
      : stack;
  const afterFileName = text.split(file)[1] ?? '';
  const line = /^:(\d+)/.exec(afterFileName)?.[1];
  return line === undefined ? '' : `line ${line}`;
};

// ── Drawing ─────────────────────────────────────────────────────────────────

/** Timeout for the ELK layout engine. It is long enough that only a stuck layout exceeds it, even on a busy machine. */
const layoutTimeoutMs = 120_000;

const computeLayout = async (chart: Statechart, clock: Clock): Promise<Layout> => {
  const elk = startElk();
  const abort = new AbortController();
  const timer = clock.after(layoutTimeoutMs, () => abort.abort());
  const layout = await layOut(chart, elk, abort);
  clock.cancel(timer);
  await elk.end();
  return layout;
};

const renderSvg = async (
  { clock, output }: Context,
  statechart: LoadedStatechart,
  theme: 'light' | 'dark',
): Promise<string> => {
  const layout = findSavedLayout(statechart.chart) ?? (await computeLayout(statechart.chart, clock));
  if (layout.isSimple) output.message('the chart is too large to draw arrows, so its transitions are listed as text');
  return chartSvg(layout, { theme, active: statechart.value === undefined ? [] : activePaths(statechart.value) });
};

/** A reply from the ELK worker. */
interface ElkReply {
  readonly id: number;
  readonly data?: ElkGraph;
  readonly error?: { readonly message?: string };
}

type ReplyHandler = (reply: Omit<ElkReply, 'id'>) => void;

const startElk = (): Elk & { end(): Promise<unknown> } => {
  const thread = new Worker(resolveCompiledModule(new URL('../../export/elkThread.ts', import.meta.url)));
  const pendingRequests = new Map<number, ReplyHandler>();
  let workerError: Error | undefined;
  thread.on('message', ({ id, ...reply }: ElkReply) => pendingRequests.get(id)?.(reply));
  thread.on('error', (error) => {
    workerError = error;
    for (const settle of pendingRequests.values()) settle({ error });
  });
  let id = 0;
  thread.postMessage({ id, cmd: 'register', algorithms: ['layered'] });
  const layout = (graph: ElkGraph): Promise<ElkGraph> =>
    new Promise((resolve, reject) => {
      if (workerError !== undefined) return reject(workerError);
      id += 1;
      pendingRequests.set(id, ({ data, error }) => (data === undefined ? reject(error) : resolve(data)));
      thread.postMessage({ id, cmd: 'layout', graph });
    });
  return { layout, end: () => thread.terminate() };
};
