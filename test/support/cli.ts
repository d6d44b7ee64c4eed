/**
 * Runs the built CLI in child processes, with home, state and temporary directories that are removed after the test.
 */
import { type ChildProcess, spawn } from 'node:child_process';
import { mkdirSync, readFileSync, rmSync } from 'node:fs';
import { dirname, join } from 'node:path';
import { createInterface } from 'node:readline';
import { Readable } from 'node:stream';
import { fileURLToPath } from 'node:url';
import { afterAll, onTestFinished } from 'vitest';
import type { Bus } from '../../bus/bus.ts';
import { connectNats } from '../../bus/nats/transport.ts';
import { runCommandLine } from '../../cli/commandLine.ts';
import { isPidInUse } from '../../cluster/processIdentity.ts';
import { createClock } from '../../index.ts';
import { type TreeNode, treeNodeSchema } from '../../protocol/supervisor/verbs.ts';
import { epochReplySchema } from '../../protocol/time/verbs.ts';
import { verbs } from '../../protocol/verbs.ts';
import { userCacheDirectory } from '../../runtime/base/userDirectories.ts';
import { createRandom } from '../../runtime/world/random.ts';
import { killProcessesInFolder } from './alive.ts';
import { sharedDirectory, temporaryDirectory } from './temporary.ts';
import { until } from './until.ts';

/** The `bin` entry of package.json. */
export const mainFile = fileURLToPath(new URL('../../dist/cli/main.js', import.meta.url));

export interface CommandResult {
  readonly code: number | null;
  readonly signal: NodeJS.Signals | null;
  readonly stdout: string;
  readonly stderr: string;
}

export interface RunningCommand {
  readonly pid: number;
  readonly child: ChildProcess;
  readonly ended: Promise<CommandResult>;
  /** Resolves with the first JSON line on stdout that has this field. */
  line(field: string): Promise<Record<string, unknown>>;
  /** Returns the JSON lines written to stdout so far. */
  lines(): readonly Record<string, unknown>[];
  signal(name: NodeJS.Signals): void;
}

/** Parses a command's output as NDJSON. */
export const linesOf = <T = Record<string, unknown>>({ stdout }: Pick<CommandResult, 'stdout'>): T[] =>
  stdout.split('\n').flatMap((line) => (line === '' ? [] : [JSON.parse(line) as T]));

export interface Cli {
  /** The directory that serves as home and working directory, and contains the temporary directory. */
  readonly root: string;
  /** Runs a command to completion. */
  run(...args: readonly string[]): Promise<CommandResult>;
  /**
   * Runs a command in this process, which avoids the cost of starting one. Use it only for commands that exit by
   * themselves.
   */
  call(...args: readonly string[]): Promise<CommandResult>;
  /** Starts a long-running command. */
  start(args: readonly string[], env?: Readonly<Record<string, string>>): RunningCommand;
  /** Returns a CLI with a different working directory, environment, terminal width or release. */
  with(options: Partial<Options>): Cli;
  /** Kills all started processes and their children. It is called when the test ends. */
  close(): Promise<void>;
}

/** Creates a CLI for one test. Call it in the test or in `beforeEach`. */
export const createCli = (): Cli => {
  const cli = createCliAt(temporaryDirectory());
  onTestFinished(cli.close);
  return cli;
};

/** Creates a CLI that all tests in a file share. Call it outside the tests. */
export const createSharedCli = (): Cli => {
  const cli = createCliAt(sharedDirectory());
  afterAll(cli.close);
  return cli;
};

const createCliAt = (root: string): Cli => {
  mkdirSync(join(root, 'tmp'), { recursive: true });
  return buildCli(root, { cwd: root, env: {} }, []);
};

interface Options {
  readonly cwd: string;
  readonly env: Readonly<Record<string, string>>;
  /** Makes `call` write to a terminal of this width. */
  readonly columns?: number;
  /** Makes `run` and `start` use the CLI of another release. */
  readonly main?: string;
}

const buildCli = (root: string, options: Options, started: RunningCommand[]): Cli => {
  const start = (args: readonly string[], env: Readonly<Record<string, string>> = {}): RunningCommand => {
    const running = launch(args, { ...options, env: { ...environment(root), ...options.env, ...env } });
    started.push(running);
    return running;
  };
  return {
    root,
    start,
    run: (...args) => start(args).ended,
    call: (...args) => call(args, { ...options, env: { ...environment(root), ...options.env } }),
    with: (overrides) =>
      buildCli(root, { ...options, ...overrides, env: { ...options.env, ...overrides.env } }, started),
    close: async () => {
      for (const { child } of started) if (child.exitCode === null) child.kill('SIGKILL');
      await Promise.all(started.map(({ ended }) => ended));
      // Nodes and servers outlive a killed `up`, and would write to the directory while it is being removed.
      await until(`the processes in ${root} to exit`, () => (killProcessesInFolder(root) ? undefined : true));
      rmSync(root, { recursive: true, force: true, maxRetries: 5 });
    },
  };
};

/** Commands get the user's time zone, locale and proxy, because fixed values would hide faults of the product. */
const inheritedNamePattern = /^(NATS_SERVER_BIN|NODE_COMPILE_CACHE|TZ|LANG|LC_\w+|LOCPATH|(https?|no)_proxy)$/i;

/** Builds an environment without the user's own clusters and Isochron settings. */
const environment = (root: string): Record<string, string> => ({
  PATH: process.env.PATH ?? '',
  HOME: root,
  TMPDIR: join(root, 'tmp'),
  XDG_STATE_HOME: join(root, 'state'),
  // A downloaded nats-server is in the real user's cache, and no test may start another download.
  XDG_CACHE_HOME: dirname(userCacheDirectory(process.env)),
  ISOCHRON_NO_INSTALL: '1',
  ...Object.fromEntries(Object.entries(process.env).filter(([name]) => inheritedNamePattern.test(name))),
});

const call = async (args: readonly string[], { cwd, env, columns }: Options): Promise<CommandResult> => {
  const text = { stdout: '', stderr: '' };
  const createSink = (name: keyof typeof text) => ({
    ...(columns !== undefined && { isTTY: true, columns }),
    write: (chunk: string, written?: () => void) => {
      text[name] += chunk;
      written?.();
    },
  });
  const stdout = createSink('stdout');
  const stderr = createSink('stderr');
  const { signal } = new AbortController();
  const code = await runCommandLine(args, { cwd, env, stdin: Readable.from([]), stdout, stderr, signal });
  return { code, signal: null, ...text };
};

const launch = (args: readonly string[], { cwd, env, main = mainFile }: Options): RunningCommand => {
  const child = spawn(process.execPath, [main, ...args], { cwd, env, stdio: ['ignore', 'pipe', 'pipe'] });
  const text = { stdout: '', stderr: '' };
  child.stdout.on('data', (chunk: Buffer) => {
    text.stdout += chunk.toString();
  });
  child.stderr.on('data', (chunk: Buffer) => {
    text.stderr += chunk.toString();
  });
  const lines: string[] = [];
  const watchers = new Set<() => void>();
  createInterface({ input: child.stdout }).on('line', (line) => {
    lines.push(line);
    for (const watcher of watchers) watcher();
  });
  const ended = new Promise<CommandResult>((resolve) => {
    child.once('close', (code, signal) => resolve({ code, signal, ...text }));
  });
  return {
    pid: child.pid ?? 0,
    child,
    ended,
    signal: (name) => void child.kill(name),
    lines: () => lines.map(parse).filter((json) => json !== undefined),
    line: (field) =>
      new Promise((resolve, reject) => {
        const checkLines = (): void => {
          const match = lines.map(parse).find((json) => json !== undefined && field in json);
          if (match === undefined) return;
          watchers.delete(checkLines);
          resolve(match);
        };
        watchers.add(checkLines);
        checkLines();
        void ended.then(({ code }) =>
          reject(new Error(`exited with ${code} before '${field}': ${text.stdout}${text.stderr}`)),
        );
      }),
  };
};

const parse = (line: string): Record<string, unknown> | undefined => {
  try {
    return JSON.parse(line) as Record<string, unknown>;
  } catch {
    return undefined;
  }
};

/** Connects as the operator of a cluster directory. Close the connection with `drain`. */
export const connectAsOperator = (dir: string, nats: string, cluster = 'lab'): Promise<Bus> =>
  connectNats({
    servers: nats,
    seed: readFileSync(join(dir, 'keys', 'operator.nk'), 'utf8').trim(),
    cluster,
    node: 'operator',
    role: 'operator',
    verbs,
    clock: createClock(),
    random: createRandom(),
  });

/** Replies normally take milliseconds, but the timeout must allow for a loaded machine. */
const replyTimeoutMs = 10_000;

const fetchHostTree = async (operator: Bus): Promise<TreeNode> =>
  treeNodeSchema.parse(await operator.ask('host', 'supervisor.tree', {}, { timeoutMs: replyTimeoutMs }));

export const epochOf = async (operator: Bus, node: string) =>
  epochReplySchema.parse(await operator.ask(node, 'epoch.get', {}, { timeoutMs: replyTimeoutMs }));

export const unitOf = async (operator: Bus, id: string): Promise<TreeNode> => {
  const unit = (await fetchHostTree(operator)).children.find((child) => child.id === id);
  if (unit === undefined) throw new Error(`no unit ${id}`);
  return unit;
};

/** Returns the process IDs of all children of `host`. */
export const pidsOf = async (operator: Bus): Promise<readonly number[]> =>
  (await fetchHostTree(operator)).children.flatMap(({ pid }) => pid ?? []);

/** Resolves when all of the processes have exited. */
export const waitForExits = (pids: readonly number[]): Promise<true> =>
  until(`processes ${pids.join(', ')} to end`, () => (pids.some(isPidInUse) ? undefined : true));
