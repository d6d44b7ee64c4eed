/**
 * An executable reference model of supervision, written independently of `decide`.
 *
 * It transcribes OTP's `supervisor.erl` as plainly as possible: one process, arrays, loops, and synchronous starts and
 * stops. It adds Isochron's extensions: backoff, failure rules, isolation promotion, and the `restart` command. It
 * favors clarity over speed.
 */

import type { ExitReason } from '../../../index.ts';
import type {
  ChildRules,
  CommandRejection,
  SupervisorInput,
  SupervisorRules,
} from '../../../runtime/supervisor/model.ts';
import { abnormal, type Child, newChild, remedyFor } from './supervisorModelChild.ts';

/** The model's environment. It decides the outcome of each start attempt and the exit reason of each stopped child. */
export interface ChildOutcomes {
  start(id: string, incarnation: number): 'up' | 'ignore' | ExitReason;
  stop(id: string, incarnation: number): ExitReason;
}

type Command = Extract<SupervisorInput, { readonly type: `command.${string}` }>;

export class SupervisorModel {
  rules: SupervisorRules;
  /** The children, in start order. */
  children: Child[];
  restartTimes: number[] = [];
  ended = false;
  nowMs = 0;
  readonly fraction: number;
  readonly fates: ChildOutcomes;
  /** All externally observable actions, in order. */
  readonly log: string[] = [];

  constructor(rules: SupervisorRules, fates: ChildOutcomes, fraction: number) {
    this.rules = rules;
    this.fates = fates;
    this.fraction = fraction;
    this.children = rules.children.map((child) => newChild(child, 'queued', 'init'));
  }

  // ── Inputs ────────────────────────────────────────────────────────────────

  init(): void {
    this.startChildren();
  }

  /** Handles the `'EXIT'` message of a running child. */
  exit(id: string, reason: ExitReason): void {
    const child = this.find(id);
    if (this.ended || child === undefined || typeof child.pid !== 'number') return;
    child.pid = 'undefined';
    child.lastExit = reason;
    this.handleExit(child, reason, false);
    this.startChildren();
  }

  /** Handles `try_again_restart` once the backoff has elapsed. */
  tryAgain(id: string): void {
    const child = this.find(id);
    if (this.ended || child?.pid !== 'restarting') return;
    child.pid = 'queued';
    this.startChildren();
  }

  shutdown(): void {
    if (!this.ended) this.terminate({ type: 'shutdown' });
  }

  command(command: Command): CommandRejection | undefined {
    if (this.ended) return 'stopping';
    const refusal = this.handleCall(command);
    if (refusal === undefined) this.startChildren();
    return refusal;
  }

  // ── Exits: do_restart ─────────────────────────────────────────────────────

  private handleExit(child: Child, reason: ExitReason, startFailed: boolean): void {
    const remedy = remedyFor(child, reason);
    const { restart } = child.rules;
    if (remedy === 'escalate') {
      this.report(child, reason, 'give up');
      this.terminate(reason);
    } else if (remedy !== 'stop' && restart === 'permanent') this.restart(child, reason, startFailed, remedy);
    else if (remedy !== 'stop' && restart === 'transient' && (abnormal(reason) || startFailed))
      this.restart(child, reason, startFailed, remedy);
    else this.endPermanently(child, reason);
  }

  /** `del_child`, then `do_auto_shutdown`. */
  private endPermanently(child: Child, reason: ExitReason): void {
    child.pid = 'undefined';
    const significantSiblings = this.children.filter(
      (sibling) => sibling !== child && sibling.rules.significant && sibling.pid !== 'undefined',
    );
    const { autoShutdown } = this.rules;
    const endsGroup =
      child.rules.significant &&
      (autoShutdown === 'any' || (autoShutdown === 'all' && significantSiblings.length === 0));
    this.report(child, reason, endsGroup ? 'end group' : 'stay down');
    this.dropIfUnsaved(child);
    if (endsGroup) this.terminate({ type: 'shutdown' });
  }

  /** As in OTP, the specs of temporary and dynamic children are not kept after they exit. */
  private dropIfUnsaved(child: Child): void {
    if (child.rules.restart === 'temporary' || this.rules.strategy === 'dynamic') this.drop(child);
  }

  private drop(child: Child): void {
    this.children = this.children.filter((sibling) => sibling !== child);
    this.log.push(`forget ${child.rules.id}`);
  }

  // ── Restarts: restart/2 and restart_multiple_children ─────────────────────

  private restart(child: Child, reason: ExitReason, startFailed: boolean, remedy: string): void {
    if (!this.addRestart()) {
      this.report(child, reason, 'give up');
      this.terminate({ type: 'shutdown' });
      return;
    }
    const delayMs = this.backOff(child, reason);
    child.resume = remedy === 'resume';
    child.restarts += 1;
    child.attempt = 'supervisor';
    child.upSinceMs = undefined;
    child.pid = delayMs > 0 || startFailed ? 'restarting' : 'queued';
    this.report(child, reason, 'restart');
    if (child.pid === 'restarting') this.log.push(`wait ${child.rules.id} ${delayMs}`);
    const group = this.groupOf(child);
    // `terminate_children` removes temporary children, including those that were added but never started.
    for (const member of group)
      if (member.rules.restart === 'temporary' && member.pid === 'undefined') this.drop(member);
    for (const member of group.reverse()) this.terminateMember(member);
  }

  /** `add_restart/1`: returns false if there were more than `intensity` restarts within the period. */
  private addRestart(): boolean {
    this.restartTimes.push(this.nowMs);
    this.restartTimes = this.restartTimes.filter((restartMs) => this.nowMs - restartMs <= this.rules.periodMs);
    return this.restartTimes.length <= this.rules.intensity;
  }

  private backOff(child: Child, reason: ExitReason): number {
    const { minMs, maxMs, jitter, resetAfterMs } = child.rules.backoff;
    if (child.upSinceMs !== undefined && this.nowMs - child.upSinceMs >= resetAfterMs) child.failures = 0;
    child.failures += 1;
    let delayMs = minMs;
    for (let i = 1; i < child.failures; i++) delayMs = Math.min(maxMs, delayMs * 2);
    const { promoteAfter } = child.rules;
    if (promoteAfter !== undefined && abnormal(reason) && child.failures % promoteAfter === 0)
      child.isolation = child.isolation === 'inline' ? 'thread' : 'process';
    return Math.min(maxMs, delayMs) * (1 - jitter * this.fraction);
  }

  private groupOf(child: Child): Child[] {
    const others = this.children.filter((sibling) => sibling !== child);
    if (this.rules.strategy === 'one_for_all') return others;
    if (this.rules.strategy === 'rest_for_one') return this.children.slice(this.children.indexOf(child) + 1);
    return [];
  }

  /** `terminate_children`: temporary children are removed. All others are queued to start, even those without a pid. */
  private terminateMember(member: Child): void {
    const temporary = member.rules.restart === 'temporary';
    if (typeof member.pid === 'number') this.shutDown(member, temporary ? 'stay down' : 'restart');
    else if (member.pid !== 'undefined' || temporary) return;
    else member.attempt = 'supervisor';
    if (temporary) this.drop(member);
    else member.pid = 'queued';
  }

  // ── Starts: start_children and do_start_child ─────────────────────────────

  /** Starts the queued children in order. A child does not start ahead of a group member that is waiting to restart. */
  private startChildren(): void {
    for (;;) {
      const next = this.ended
        ? undefined
        : this.children.find((child) => child.pid === 'queued' && !this.blocked(child));
      if (next === undefined) return;
      this.startChild(next);
    }
  }

  private blocked(child: Child): boolean {
    const { strategy } = this.rules;
    if (strategy === 'one_for_all') return this.children.some(({ pid }) => pid === 'restarting');
    if (strategy !== 'rest_for_one') return false;
    return this.children.slice(0, this.children.indexOf(child)).some(({ pid }) => pid === 'restarting');
  }

  private startChild(child: Child): void {
    child.starts += 1;
    child.upSinceMs = undefined;
    child.ignored = false;
    this.log.push(`start ${child.rules.id}#${child.starts} ${child.isolation}${child.resume ? ' resumed' : ''}`);
    child.resume = false;
    const fate = this.fates.start(child.rules.id, child.starts);
    if (fate === 'up') {
      child.pid = child.starts;
      child.upSinceMs = this.nowMs;
      child.attempt = 'supervisor';
    } else if (fate === 'ignore') {
      child.pid = 'undefined';
      child.ignored = true;
      child.attempt = 'supervisor';
      this.dropIfUnsaved(child);
    } else this.failedToStart(child, fate);
  }

  private failedToStart(child: Child, reason: ExitReason): void {
    child.pid = 'undefined';
    child.lastExit = reason;
    switch (child.attempt) {
      case 'supervisor':
        this.handleExit(child, reason, true);
        return;
      case 'start_child':
        this.report(child, reason, 'discard');
        this.drop(child);
        return;
      case 'restart_child':
        this.report(child, reason, 'stay down');
        this.dropIfUnsaved(child);
        return;
      case 'init':
        if (remedyFor(child, reason) === 'stop') {
          this.endPermanently(child, reason);
          return;
        }
        this.report(child, reason, 'give up');
        this.terminate(reason);
    }
  }

  // ── Stops: shutdown/1 and terminate/2 ─────────────────────────────────────

  private shutDown(child: Child, next: string): void {
    this.askToStop(child);
    this.awaitStop(child, next);
  }

  /** `terminate_dynamic_children`: asks all children to stop before waiting for any of them. */
  private shutDownAll(children: readonly Child[]): void {
    for (const child of children) this.askToStop(child);
    for (const child of children) this.awaitStop(child, 'stay down');
  }

  private askToStop({ rules: { id, shutdown }, starts }: Child): void {
    this.log.push(`${shutdown === 'kill' ? 'kill' : 'stop'} ${id}#${starts}`);
  }

  private awaitStop(child: Child, next: string): void {
    const { id, shutdown } = child.rules;
    const reason: ExitReason =
      shutdown === 'kill' ? { type: 'killed', signal: 'SIGKILL' } : this.fates.stop(id, child.starts);
    child.pid = 'undefined';
    child.upSinceMs = undefined;
    child.lastExit = reason;
    if (shutdown !== 'kill' && abnormal(reason)) this.report(child, reason, next);
  }

  private terminate(exit: ExitReason): void {
    this.ended = true;
    const running = this.children.filter(({ pid }) => typeof pid === 'number');
    if (this.rules.strategy === 'dynamic') this.shutDownAll(running);
    else for (const child of running.reverse()) this.shutDown(child, 'stay down');
    for (const child of this.children) child.pid = 'undefined';
    this.log.push(`exit ${exit.type}`);
  }

  // ── Commands: handle_call and code_change ─────────────────────────────────

  private handleCall(command: Command): CommandRejection | undefined {
    switch (command.type) {
      case 'command.add':
        return this.handleStartChild(command.rules);
      case 'command.start':
        return this.handleRestartChild(command.id);
      case 'command.stop':
        return this.handleTerminateChild(command.id);
      case 'command.delete':
        return this.handleDeleteChild(command.id);
      case 'command.restart':
        return this.handleRestart(command.id);
      case 'command.change':
        return this.codeChange(command.rules);
    }
  }

  private handleStartChild(rules: ChildRules): CommandRejection | undefined {
    if (!this.isValidSpec(rules, this.rules)) return 'notAllowed';
    const existing = this.find(rules.id);
    if (existing !== undefined) return typeof existing.pid === 'number' ? 'alreadyStarted' : 'alreadyPresent';
    this.children.push(newChild(rules, 'queued', 'start_child'));
    return undefined;
  }

  private isValidSpec(child: ChildRules, rules: SupervisorRules): boolean {
    if (!child.significant) return true;
    return child.restart !== 'permanent' && rules.autoShutdown !== 'never' && rules.strategy !== 'dynamic';
  }

  private handleRestartChild(id: string): CommandRejection | undefined {
    if (this.rules.strategy === 'dynamic') return 'notAllowed';
    const child = this.find(id);
    if (child === undefined) return 'notFound';
    if (typeof child.pid === 'number') return 'running';
    if (child.pid !== 'undefined') return 'restarting';
    child.attempt = 'restart_child';
    this.resetAndQueue(child);
    return undefined;
  }

  private handleTerminateChild(id: string): CommandRejection | undefined {
    const child = this.find(id);
    if (child === undefined) return 'notFound';
    if (typeof child.pid === 'number') this.shutDown(child, 'stay down');
    // The canceled restart is never retried, so the children that would have started with it also stay down.
    if (child.pid === 'restarting')
      for (const sibling of this.groupOf(child))
        if (sibling.attempt === 'supervisor' && typeof sibling.pid !== 'number') sibling.pid = 'undefined';
    child.pid = 'undefined';
    this.dropIfUnsaved(child);
    return undefined;
  }

  private handleDeleteChild(id: string): CommandRejection | undefined {
    if (this.rules.strategy === 'dynamic') return 'notAllowed';
    const child = this.find(id);
    if (child === undefined) return 'notFound';
    if (typeof child.pid === 'number') return 'running';
    if (child.pid !== 'undefined') return 'restarting';
    this.drop(child);
    return undefined;
  }

  /** An Isochron extension: stops and starts the child in any state, without counting a failure. */
  private handleRestart(id: string): CommandRejection | undefined {
    const child = this.find(id);
    if (child === undefined) return 'notFound';
    if (child.pid === 'undefined') child.attempt = 'restart_child';
    if (typeof child.pid === 'number') this.shutDown(child, 'restart');
    this.resetAndQueue(child);
    return undefined;
  }

  private resetAndQueue(child: Child): void {
    child.pid = 'queued';
    child.failures = 0;
    child.isolation = child.rules.isolation;
    child.resume = false;
    child.ignored = false;
  }

  private codeChange(rules: SupervisorRules): CommandRejection | undefined {
    const isDynamic = rules.strategy === 'dynamic';
    if (isDynamic !== (this.rules.strategy === 'dynamic')) return 'notAllowed';
    if (!rules.children.every((child) => this.isValidSpec(child, rules))) return 'notAllowed';
    if (isDynamic && rules.children.some(({ id }) => this.find(id) === undefined)) return 'notAllowed';
    const changed = rules.children.map((next) => this.changedChild(next));
    const unchanged = this.children.filter((child) => !changed.includes(child));
    this.rules = rules;
    this.children = [...changed, ...unchanged];
    return undefined;
  }

  private changedChild(rules: ChildRules): Child {
    const child = this.find(rules.id);
    if (child === undefined) return newChild(rules, 'undefined', 'restart_child');
    if (child.rules.isolation !== rules.isolation) child.isolation = rules.isolation;
    child.rules = rules;
    return child;
  }

  // ── Small helpers ─────────────────────────────────────────────────────────

  private find(id: string): Child | undefined {
    return this.children.find(({ rules }) => rules.id === id);
  }

  private report(child: Child, reason: ExitReason, next: string): void {
    this.log.push(`report ${child.rules.id} ${reason.type} ${next}`);
  }
}
