/** Scripted child processes that the test controls step by step, and a supervisor to run them. */

import {
  type ChildDefinition,
  type ChildHandle,
  type ChildHooks,
  type ChildOptions,
  defineSupervisor,
  type ExitReason,
  program,
  type SupervisorOptions,
} from '../../../index.ts';
import type { Child } from '../../../runtime/supervisor/child.ts';
import { Directory } from '../../../runtime/supervisor/directory.ts';
import { RunningSupervisor } from '../../../runtime/supervisor/supervisor.ts';
import { MemoStore } from '../../../runtime/world/memory.ts';
import { type TestWorld, testWorld } from '../runtime/runtime.ts';

export const crash = { type: 'error', code: 'CRASH', message: 'boom' } as const;
export const shutdown = { type: 'shutdown' } as const;
export const killed = { type: 'killed', signal: 'SIGKILL' } as const;
/** A backoff that restarts immediately, so that tests need not advance time. */
export const atOnce = { minMs: 0, maxMs: 0, jitter: 0, resetAfterMs: 10_000 };

/** The behaviour of a child. By default it starts immediately and exits when asked to. */
export interface ChildBehaviour {
  /** With `later`, the child does not report its start until the test triggers it. */
  readonly start?: 'at once' | 'later' | ((hooks: ChildHooks, incarnation: number) => void);
  readonly stop?: 'at once' | 'deaf';
  readonly kill?: 'at once' | 'later';
  readonly refuseStop?: () => Error;
}

/** Creates scripted children, and records their lifecycle events in order. */
export class Stage {
  readonly events: string[] = [];
  readonly #hooks = new Map<string, ChildHooks>();
  readonly manners = new Map<string, ChildBehaviour>();

  program(name: string, behaviour: ChildBehaviour = {}, options: ChildOptions = {}): ChildDefinition {
    this.manners.set(name, behaviour);
    const start = (hooks: ChildHooks, incarnation: number) => this.#start(name, hooks, incarnation);
    return program(
      { name, start, ...(behaviour.refuseStop && { refuseStop: behaviour.refuseStop }) },
      { backoff: atOnce, ...options },
    );
  }

  /** Returns the hooks through which the current incarnation reports to its supervisor. */
  hooks(name: string): ChildHooks {
    const hooks = this.#hooks.get(name);
    if (hooks === undefined) throw new Error(`${name} never started`);
    return hooks;
  }

  ends(name: string, reason: ExitReason = crash): void {
    this.hooks(name).exited(reason);
  }

  /** Returns the events since the previous call. */
  seen(): string[] {
    return this.events.splice(0);
  }

  #start(name: string, hooks: ChildHooks, incarnation: number): ChildHandle {
    const behaviour = this.manners.get(name) ?? {};
    this.events.push(`start ${name}`);
    this.#hooks.set(name, hooks);
    const { start = 'at once' } = behaviour;
    if (start === 'at once') hooks.started();
    else if (start !== 'later') start(hooks, incarnation);
    return {
      id: name,
      view: () => ({ state: 'on stage', mailbox: 0, isolation: 'process', pid: 1_000 + incarnation }),
      stop: () => {
        this.events.push(`stop ${name}`);
        if (behaviour.stop !== 'deaf') hooks.exited(shutdown);
      },
      kill: () => {
        this.events.push(`kill ${name}`);
        if (behaviour.kill !== 'later') hooks.exited(killed);
      },
    };
  }
}

export type GroupOptions = Partial<Omit<SupervisorOptions, 'children'>>;

export const group = (children: readonly ChildDefinition[], options: GroupOptions = {}) =>
  defineSupervisor({ name: 'group', strategy: 'one_for_one', ...options, children });

/** Creates a supervisor for `children` without starting it, and records what it reports. */
export const supervise = (
  children: readonly ChildDefinition[],
  options: GroupOptions = {},
  world: TestWorld = testWorld(),
) => {
  const exits: ExitReason[] = [];
  const reports = { started: 0 };
  const runtime = { ...world.world, facts: world.facts, memory: new MemoStore(), observerOf: () => undefined };
  const hooks: ChildHooks = {
    started: () => {
      reports.started++;
    },
    exited: (reason) => void exits.push(reason),
  };
  const directory = new Directory<Child>(runtime, (name) => `node-1/${name}`);
  const unit = new RunningSupervisor(group(children, options), 'node-1', runtime, hooks, directory);
  const node = (name: string) => {
    const find = (nodes: ReturnType<RunningSupervisor['children']>): (typeof nodes)[number] | undefined =>
      nodes.find(({ id }) => id === `node-1/${name}`) ?? nodes.map((child) => find([...child.children])).find(Boolean);
    const match = find(unit.children());
    if (match === undefined) throw new Error(`no unit ${name}`);
    return match;
  };
  return { ...world, unit, exits, reports, node, phase: () => unit.view().state };
};
