/**
 * Runs a node under `host`, the root supervisor of `isochron up`: an OS process with an IPC channel, a log file and a
 * heartbeat pipe. The supervisor considers the node started as soon as the process is spawned, because children start
 * sequentially and a slow node would delay all others. `up` waits for `onReady` instead.
 */
import { type ChildProcess, spawn } from 'node:child_process';
import type { Readable } from 'node:stream';
import type { ChildHandle, ChildHooks, ChildView } from '../../runtime/core/child/child.ts';
import type { ExitReason } from '../../runtime/core/child/exitReason.ts';
import { onProcessExit, processExitReason } from '../../runtime/isolation/childProcess.ts';
import type { ProgramDefinition } from '../../runtime/supervisor/tree.ts';
import { type Hang, type LivenessOptions, monitorWatchdogPipe } from '../../runtime/watchdog/liveness.ts';
import type { Timer } from '../../timing/clock.ts';
import { cliMainFile } from '../commandText.ts';
import type { LogFile } from './logFiles.ts';
import { type NodeMessage, watchdogFd, watchdogFdEnvVar } from './parentLink.ts';
import { forEachLine } from './servers/natsServer.ts';
import type { StoppedNodes } from './stoppedNodes.ts';

/** Startup timeout. A single node starts in half a second, but many may start at once on a small machine. */
const startTimeoutMs = 60_000;

export interface NodeProcessOptions extends LivenessOptions {
  readonly name: string;
  /** The node's directory, `<dir>/nodes/<name>`. */
  readonly dir: string;
  readonly nats: string;
  readonly env: Readonly<Record<string, string | undefined>>;
  readonly log: LogFile;
  /** Called when all actors of an incarnation have started. */
  readonly onReady: () => void;
  /** Called when an incarnation exits with an error before it was ready, for example because of an invalid file. */
  readonly onFailedStart: (reason: ExitReason) => void;
  /** Records whether an operator has stopped the node. */
  readonly stoppedNodes?: StoppedNodes;
  /** The script to run as `<file> node <dir>`. Default: the built `isochron` command. */
  readonly file?: string;
}

/** Defines the supervised process. Its first start is skipped if an operator stopped the node during an earlier run. */
export const defineNodeProcess = (options: NodeProcessOptions): ProgramDefinition => ({
  name: options.name,
  start: (hooks, incarnation) => {
    const { name, stoppedNodes } = options;
    if (incarnation === 1 && stoppedNodes?.has(name)) return stoppedNodePlaceholder(name, hooks);
    stoppedNodes?.setStopped(name, false);
    return new NodeProcess(options, hooks);
  },
});

class NodeProcess implements ChildHandle {
  readonly id: string;
  readonly #child: ChildProcess;
  readonly #options: NodeProcessOptions;
  readonly #hooks: ChildHooks;
  readonly #startTimer: Timer;
  readonly #unwatch: () => void;
  #state: 'starting' | 'running' | 'stopping' = 'starting';
  /** Why `host` or the watchdog killed the process. */
  #killReason: ExitReason | undefined;
  #lastError = '';

  constructor(options: NodeProcessOptions, hooks: ChildHooks) {
    const { name, dir, nats, clock, hungAfterMs, env, log, file = cliMainFile } = options;
    this.id = name;
    this.#options = options;
    this.#hooks = hooks;
    // The node gets its own session, so that Ctrl-C reaches only `host`, which stops the nodes before the server.
    this.#child = spawn(process.execPath, [file, 'node', dir], {
      stdio: ['ignore', 'pipe', 'pipe', 'ipc', 'pipe'],
      detached: true,
      env: { ...env, ISOCHRON_NATS: nats, [watchdogFdEnvVar]: String(watchdogFd) },
    });
    const pipe = this.#child.stdio?.[watchdogFd] as Readable | undefined;
    this.#unwatch = monitorWatchdogPipe(pipe, { clock, hungAfterMs }, (hang) => this.#onHung(hang));
    this.#startTimer = clock.after(startTimeoutMs, () => this.#onStartTimeout());
    forEachLine(this.#child.stdout, (line) => log.write(line));
    forEachLine(this.#child.stderr, (line) => {
      this.#lastError = line;
      log.writeEntry('error', 'stderr', { line });
    });
    this.#child.once('spawn', () => hooks.started());
    this.#child.on('message', (message: NodeMessage) => this.#onMessage(message));
    onProcessExit(
      this.#child,
      clock,
      (code, signal) => this.#exitReason(code, signal),
      (reason) => this.#onExit(reason),
    );
  }

  view(): ChildView {
    return { state: this.#state, mailbox: 0, isolation: 'process', pid: this.#child.pid ?? null };
  }

  stop(): void {
    this.#state = 'stopping';
    this.#options.stoppedNodes?.setStopped(this.id, true);
    // Heartbeat monitoring ends here, because the supervisor's shutdown timeout now handles a hung process.
    this.#unwatch();
    this.#child.kill('SIGTERM');
  }

  kill(): void {
    this.#child.kill('SIGKILL');
  }

  #onMessage(message: NodeMessage): void {
    if (message.type !== 'ready' || this.#state !== 'starting') return;
    this.#state = 'running';
    this.#options.clock.cancel(this.#startTimer);
    this.#options.onReady();
  }

  #onStartTimeout(): void {
    this.#killReason = { type: 'timeout', waitedMs: startTimeoutMs };
    this.kill();
  }

  /** Handles a blocked event loop that the watchdog has reported, or missing heartbeats. */
  #onHung({ by: detector, activity, heldMs: blockedMs }: Hang): void {
    const fields = { ...activity, heldMs: Math.round(blockedMs) };
    this.#options.log.writeEntry('error', detector === 'loop' ? 'loop_hung' : 'process_silent', fields);
    this.#killReason ??= { type: 'hung', at: activity };
    this.kill();
  }

  #onExit(reason: ExitReason): void {
    this.#options.clock.cancel(this.#startTimer);
    this.#unwatch();
    // A process that was ended by a signal, the watchdog or the start timeout does not count as a failed start.
    if (this.#state === 'starting' && reason.type === 'error') this.#options.onFailedStart(reason);
    this.#hooks.exited(reason);
  }

  #exitReason(code: number | null, signal: string | null): ExitReason {
    if (this.#killReason !== undefined) return this.#killReason;
    if (code === 0) return { type: this.#state === 'stopping' ? 'shutdown' : 'normal' };
    return processExitReason(code, signal, this.#lastError);
  }
}

/** Stands in for a node that an operator has stopped. It starts no process, and reports the start as skipped. */
const stoppedNodePlaceholder = (id: string, hooks: ChildHooks): ChildHandle => ({
  id,
  start: () => hooks.ignored?.(),
  view: () => ({ state: '', mailbox: 0, isolation: 'process', pid: null }),
  stop: () => undefined,
  kill: () => undefined,
});
