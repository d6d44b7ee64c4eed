/** The transport to an isolated actor: spawns, connects, monitors and kills its thread or process (the guest). */
import { type ChildProcess, fork } from 'node:child_process';
import { existsSync } from 'node:fs';
import type { Duplex, Readable } from 'node:stream';
import { fileURLToPath } from 'node:url';
import { deserialize } from 'node:v8';
import { isMainThread, MessageChannel, type MessagePort, Worker } from 'node:worker_threads';
import { commonJsBundleUrl } from '../../protocol/commonJsBundle.ts';
import { isMap, isSet } from '../../protocol/valueTypes.ts';
import type { Clock } from '../../timing/clock.ts';
import { Timeout } from '../../timing/timeout.ts';
import { guestMarkerArgument, isGuest, markModuleLoading, resolveCompiledModule } from '../base/builtModule.ts';
import { guestCacheOptions } from '../base/compileCache.ts';
import type { ExitReason } from '../core/child/exitReason.ts';
import { type Activity, ActivityBoard, hungAfterMsDefault } from '../watchdog/activityBoard.ts';
import { monitorBoard } from '../watchdog/boardMonitor.ts';
import { isInspectorOpen } from '../watchdog/inspector.ts';
import { monitorWatchdogPipe } from '../watchdog/liveness.ts';
import { guestProcessExitReason, guestThreadExitReason, onProcessExit, sendSignal } from './childProcess.ts';
import {
  type CallResult,
  encodeFrame,
  frameHeaderBytes,
  guestWatchFd,
  type MessageToGuest,
  type MessageToHost,
  type SyncCall,
  syncCallFd,
  type ThreadData,
} from './messages.ts';
import { prepareReceivedMessage, sendMessage, transferListOf } from './serialization.ts';

/** How long the guest may take to start its heartbeat or watchdog. It takes about 100 ms on an idle machine. */
const startTimeoutMs = 10_000;

export interface LinkOptions {
  readonly id: string;
  readonly clock: Clock;
  /** The guest's heap limit in MB, or undefined for the main process's limit. */
  readonly heap: number | undefined;
  readonly hungAfterMs: number;
}

/** The callbacks of a link. They are never called from its constructor. */
export interface LinkHooks {
  message(message: MessageToHost): void;
  /** Handles one of the guest's blocking calls. */
  call(call: SyncCall): CallResult;
  /** Reports that the guest's event loop has been blocked or silent for `blockedMs`. */
  onHung(activity: Activity | undefined, blockedMs: number): void;
  /** Reports that an event did not reach the guest, and that no later one will. */
  onEventUnsent(): void;
  /** Reports that the guest has exited. Its last messages may still arrive. */
  onExited(): void;
  /** Reports that the guest has terminated completely. `reason` is what the host can infer by itself. */
  onTerminated(reason: ExitReason): void;
}

export interface GuestLink {
  readonly pid: number | null;
  send(message: MessageToGuest): void;
  /** Kills the guest immediately. Its termination is reported through the hooks. */
  kill(): void;
}

// ── Entry points ────────────────────────────────────────────────────────────

/**
 * The URL of the file that contains this code after bundling. Destructuring stops the build from replacing
 * `import.meta.url` with the module's original location.
 */
const { url: metaUrl } = import.meta;
const moduleUrl = commonJsBundleUrl ?? metaUrl;

/**
 * Returns the entry file for a thread or process, which is next to this module. If a bundler has put the application
 * and this library into one file, that file is used instead.
 */
const resolveEntryFile = (name: 'guestThread' | 'guestProcess'): URL => {
  if (commonJsBundleUrl !== undefined) return new URL(commonJsBundleUrl);
  const entry = resolveCompiledModule(new URL(`./${name}.ts`, import.meta.url));
  return existsSync(fileURLToPath(entry)) ? entry : new URL(moduleUrl);
};

const threadEntry = resolveEntryFile('guestThread');
const processEntry = fileURLToPath(resolveEntryFile('guestProcess'));

// In a single-file bundle, the guest runs this very file, and must load its real entry point from here.
if (isGuest && threadEntry.href === moduleUrl) {
  markModuleLoading();
  void (isMainThread ? import('./guestProcess.ts') : import('./guestThread.ts'));
}

// ── Threads ─────────────────────────────────────────────────────────────────

/**
 * Whether the worker must be started from source text. A worker inherits `--input-type`, which makes Node reject a file
 * as its entry point.
 */
const needsSourceText = process.execArgv.some((option) => /^--input[-_]type/.test(option));
const threadSource = needsSourceText ? `import(${JSON.stringify(threadEntry.href)})` : threadEntry;

/** The link to a worker thread: its messages, its blocking calls, and its heartbeat in shared memory. */
export class ThreadLink implements GuestLink {
  readonly pid = null;
  readonly #worker: Worker;
  readonly #callPort: MessagePort;
  readonly #replyReady = new Int32Array(new SharedArrayBuffer(Int32Array.BYTES_PER_ELEMENT));
  readonly #board = new ActivityBoard();
  readonly #monitorController = new AbortController();
  #error: unknown;

  constructor(options: LinkOptions, hooks: LinkHooks) {
    const { port1, port2 } = new MessageChannel();
    this.#callPort = port1;
    const signal = this.#replyReady.buffer as SharedArrayBuffer;
    const workerData: ThreadData = { calls: port2, signal, shared: this.#board.shared };
    this.#worker = new Worker(threadSource, {
      eval: needsSourceText,
      name: options.id,
      argv: [guestMarkerArgument],
      workerData,
      transferList: [port2],
      // Stop Node from closing the thread's file descriptors on exit, because their numbers may have been reused by
      // then.
      trackUnmanagedFds: false,
      resourceLimits: options.heap === undefined ? {} : { maxOldGenerationSizeMb: options.heap },
      ...guestCacheOptions(),
    });
    this.#listen(hooks);
    this.#monitorHeartbeat(options, hooks);
  }

  send(message: MessageToGuest): void {
    sendMessage(message, (cloneable) => this.#worker.postMessage(cloneable, transferListOf(cloneable)));
  }

  kill(): void {
    void this.#worker.terminate();
  }

  #listen(hooks: LinkHooks): void {
    this.#callPort.on('message', (call: SyncCall) => {
      this.#callPort.postMessage(hooks.call(call));
      Atomics.store(this.#replyReady, 0, 1);
      Atomics.notify(this.#replyReady, 0);
    });
    this.#worker.on('message', (message: MessageToHost) => hooks.message(prepareReceivedMessage(message)));
    this.#worker.on('error', (error: unknown) => {
      this.#error = error;
    });
    this.#worker.once('exit', (code) => {
      this.#monitorController.abort();
      this.#callPort.close();
      hooks.onTerminated(guestThreadExitReason(code, this.#error));
    });
  }

  /** Monitors the heartbeat. Until the first heartbeat, the startup timeout applies instead. */
  #monitorHeartbeat({ clock, hungAfterMs }: LinkOptions, hooks: LinkHooks): void {
    const board = this.#board;
    const startedAtMs = clock.elapsed();
    const isStarting = (): boolean => board.heartbeatCount === 0 && clock.elapsed() - startedAtMs < startTimeoutMs;
    // A thread that is paused in a debugger is not hung. Threads are debugged through the main thread's inspector.
    const isExcused = (): boolean => isStarting() || isInspectorOpen();
    const onHung = (blockedMs: number): void => hooks.onHung(board.activity(), blockedMs);
    monitorBoard(board, { clock, hungAfterMs, isExcused, onHung }, this.#monitorController.signal);
  }
}

// ── Processes ───────────────────────────────────────────────────────────────

/** How much of the end of standard error is retained to determine the exit reason. */
const stderrTailCharsMax = 8_192;

/**
 * The link to a child process: its messages, blocking calls, watchdog pipe and standard error. The process leads a
 * group that is killed when it exits, so that none of its subprocesses outlive it. Windows has no such groups, and
 * terminates only the direct subprocesses.
 */
export class ProcessLink implements GuestLink {
  readonly #child: ChildProcess;
  readonly #options: LinkOptions;
  readonly #hooks: LinkHooks;
  /** The startup timer, which detects a hang until the guest's own watchdog is running. */
  readonly #startupTimer: Timeout;
  #unwatch = (): void => {};
  #stderrTail = '';

  constructor(options: LinkOptions, hooks: LinkHooks) {
    this.#options = options;
    this.#hooks = hooks;
    const { clock, heap: heapMb, hungAfterMs } = options;
    this.#child = fork(processEntry, [guestMarkerArgument], {
      // The heap limit comes last, so that it overrides an inherited value.
      execArgv: [
        ...inheritedOptions(process.execArgv),
        ...(heapMb === undefined ? [] : [`--max-old-space-size=${heapMb}`]),
      ],
      serialization: 'advanced',
      // Windows has no process groups. There, Node kills the children of an exiting process unless they are detached.
      detached: process.platform !== 'win32',
      stdio: ['ignore', 'inherit', 'pipe', 'ipc', 'pipe', 'pipe'],
      ...guestCacheOptions(),
    });
    const timeoutMs = startTimeoutMs + (Number.isFinite(hungAfterMs) ? hungAfterMs : hungAfterMsDefault);
    this.#startupTimer = new Timeout(clock);
    this.#startupTimer.start(timeoutMs, () => hooks.onHung(undefined, timeoutMs));
    this.#listen();
  }

  get pid(): number | null {
    return this.#child.pid ?? null;
  }

  send(message: MessageToGuest): void {
    // An error here means that the process has exited. The `exit` event follows shortly.
    const onSent = (error: Error | null): void => {
      if (error !== null && message.type === 'event') this.#hooks.onEventUnsent();
    };
    if (message.type === 'event') checkDepth(message.event);
    sendMessage(message, (cloneable) => void this.#child.send(cloneable, undefined, undefined, onSent));
  }

  kill(): void {
    this.#killGroup();
    this.#child.kill('SIGKILL');
  }

  #listen(): void {
    const child = this.#child;
    const { clock, hungAfterMs } = this.#options;
    child.on('message', (message: MessageToHost) => this.#hooks.message(prepareReceivedMessage(message)));
    child.once('exit', () => {
      this.#hooks.onExited();
      this.#unwatch();
      this.#killGroup();
    });
    const getExitReason = (code: number | null, signal: string | null) =>
      guestProcessExitReason(code, signal, this.#stderrTail);
    onProcessExit(child, clock, getExitReason, (reason) => {
      this.#startupTimer.cancel();
      this.#hooks.onTerminated(reason);
    });
    child.stderr?.on('data', (chunk: Buffer) => {
      process.stderr.write(chunk);
      this.#stderrTail = (this.#stderrTail + chunk.toString()).slice(-stderrTailCharsMax);
    });
    // Node's types declare only the first five pipes. All of them exist unless the spawn failed.
    const pipes: readonly unknown[] = child.stdio ?? [];
    serveBlockingCalls(pipes[syncCallFd] as Duplex | undefined, this.#hooks);
    const watchdogPipe = pipes[guestWatchFd] as Readable | undefined;
    // The first heartbeat shows that the guest's watchdog is running, even if a job already blocks its event loop.
    watchdogPipe?.once('data', () => this.#startupTimer.cancel());
    this.#unwatch = monitorWatchdogPipe(watchdogPipe, { clock, hungAfterMs }, ({ activity, heldMs: blockedMs }) =>
      this.#hooks.onHung(activity, blockedMs),
    );
  }

  #killGroup(): void {
    const { pid } = this.#child;
    if (pid !== undefined) sendSignal(-pid, 'SIGKILL');
  }
}

/** Serves the blocking calls of a process. */
const serveBlockingCalls = (pipe: Duplex | undefined, hooks: LinkHooks): void => {
  let unparsedBytes = Buffer.alloc(0);
  // The pipe fails if the guest is killed during a call. The error is ignored, because the exit is reported separately.
  pipe?.on('error', () => {});
  pipe?.on('data', (chunk: Buffer) => {
    unparsedBytes = Buffer.concat([unparsedBytes, chunk]);
    while (unparsedBytes.length >= frameHeaderBytes) {
      const frameEnd = frameHeaderBytes + unparsedBytes.readUInt32LE();
      if (unparsedBytes.length < frameEnd) return;
      const call = deserialize(unparsedBytes.subarray(frameHeaderBytes, frameEnd)) as SyncCall;
      unparsedBytes = unparsedBytes.subarray(frameEnd);
      pipe.write(encodeFrame(hooks.call(call)));
    }
  });
};

/**
 * Maximum nesting depth of an event for a process. Node deserialises recursively, and a stack overflow would kill the
 * guest.
 */
const depthMax = 1_000;

/** @throws RangeError if a value is nested too deeply for a process to deserialise */
const checkDepth = (value: object): void => {
  const ancestors = new Set<object>();
  const visit = (item: unknown): void => {
    if (typeof item !== 'object' || item === null || ArrayBuffer.isView(item) || ancestors.has(item)) return;
    if (ancestors.size === depthMax)
      throw new RangeError(`an event sent to a process must not be nested more than ${depthMax} levels deep`);
    ancestors.add(item);
    if (isMap(item)) for (const entry of item) entry.forEach(visit);
    else if (isSet(item) || Array.isArray(item)) for (const element of item) visit(element);
    else for (const key in item) visit((item as Readonly<Record<string, unknown>>)[key]);
    ancestors.delete(item);
  };
  visit(value);
};

// ── Node options ────────────────────────────────────────────────────────────

/** Options that `NODE_OPTIONS` allows but that apply to one process only: its input, debugger, test run or profiler. */
const perProcessOptionPattern =
  /^--(?:no-)?(?:input-type|entry-url|snapshot-blob|watch|inspect|debug-port|(?:experimental-)?test|(?:cpu|heap)-prof|prof-process)/;
/** V8 options that `NODE_OPTIONS` does not allow but that some code needs. */
const inheritedV8OptionPattern =
  /^--(?:no-)?(?:stack-size|max-heap-size|allow-natives-syntax|harmony|js-|wasm-|experimental-wasm-)/;

const isInheritedOption = (option: string): boolean => {
  const name = option.replace(/=.*/s, '').replaceAll('_', '-');
  return (
    (process.allowedNodeEnvironmentFlags.has(name) && !perProcessOptionPattern.test(name)) ||
    inheritedV8OptionPattern.test(name)
  );
};

/**
 * Selects the options that an actor's process inherits: those that affect how code runs, not what runs. `execArgv` has the
 * format of `process.execArgv`, where an argument without a dash is the value of the preceding option.
 */
export const inheritedOptions = (execArgv: readonly string[]): string[] => {
  let isInherited = false;
  return execArgv.filter((argument) => {
    if (argument.startsWith('-')) isInherited = isInheritedOption(argument);
    return isInherited;
  });
};
