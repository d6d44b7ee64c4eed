/**
 * A simulation of what users do: they edit, switch computers off, remove and reinvite members, and restore random times
 * on any replica. Replicas also lose power, their connection and their free space.
 *
 * The model of the past comes from the folders alone. Below a top-level name that only one user has changed since the
 * replicas last agreed, the truth is that user's folder. Concurrent changes have no single truth, so the replicas must
 * only agree on them. Every restore must match the model, or announce a gap for each path that differs. No gap
 * excuses the loss of a version that has reached the server.
 */

import { utf8 } from '../../../protocol/bytes.ts';
import { hashOf } from '../../../replication/messages/content.ts';
import { isWithin, parentOf } from '../../../replication/messages/paths.ts';
import type { FolderContext } from '../../../replication/replica/context.ts';
import { findContentLocations } from '../../../replication/replica/history/availability.ts';
import type { HistoryGap } from '../../../replication/replica/history/gaps.ts';
import { restoreVersions } from '../../../replication/replica/history/restoring.ts';
import { buildPointInTimeView, previewRestore } from '../../../replication/replica/history/rewinding.ts';
import { Yielder } from '../../../replication/replica/yielder.ts';
import { contentText, treeOf } from '../trees.ts';
import { minuteMs, SimulatedGroup, type SimulatedReplica } from './simulatedGroup.ts';
import { differingPaths, editRandomly, type Tree, topNameOf, topNames } from './userEdits.ts';

const phaseCount = 2;
const stepsPerPhase = 5;
const halfStepMs = 2_000;
const { signal } = new AbortController();

interface Snapshot {
  readonly atMs: number;
  /** The true folder for each top-level name that has one. */
  readonly truths: ReadonlyMap<string, Tree>;
  /** Whether the replicas agreed. Otherwise, the last edit may be about to close a conflict with one more copy. */
  readonly isSettled?: boolean;
}

/** Whether a gap covers a path. The existence of a directory also depends on its contents. */
const isAnnounced = (path: string, gaps: readonly HistoryGap[]): boolean =>
  gaps.some(({ paths }) => paths.some((gapPath) => gapPath === '' || isWithin(gapPath, path)));

class UserSimulation {
  readonly counts = { exact: 0, announced: 0, inPlace: 0, reinvited: 0 };
  readonly #group: SimulatedGroup;
  readonly #snapshots: Snapshot[] = [];
  /** The saved contents that no user has replaced or deleted. */
  readonly #liveContents = new Set<string>();
  readonly #contentsByHash = new Map<string, string>();
  /** The users who have changed each top-level name since the replicas last agreed. */
  readonly #authors = new Map<string, Set<SimulatedReplica>>();
  readonly #truths = new Map<string, Tree>();
  /** A stopped replica gets one edit, because nothing can know a state that came and went between two scans. */
  readonly #editedWhileStopped = new Set<SimulatedReplica>();

  constructor(group: SimulatedGroup) {
    this.#group = group;
  }

  async run(): Promise<void> {
    const group = this.#group;
    for (let count = 0; count < 3; count++) await group.add();
    await this.#settle();
    for (let phase = 0; phase < phaseCount && group.violations.length === 0; phase++) {
      group.hasRandomCrashes = true;
      group.server.isReliable = false;
      for (let step = 0; step < stepsPerPhase; step++) {
        await this.#injectFault(step);
        this.#edit(group.pick(group.replicas));
        await this.#takeSnapshot();
      }
      await this.#settle();
      await this.#checkViews(group.pick(this.#snapshots));
      await this.#restoreInPlace(group.pick(group.replicas), group.pick(this.#snapshots));
      await this.#settle();
    }
    // The newcomer knows the past only from the server.
    await group.add();
    await this.#settle();
    for (let count = 0; count < 3; count++) await this.#checkViews(group.pick(this.#snapshots));
    await this.#checkSentVersions();
  }

  /** A version that one replica has received from another must be restorable on all of them. */
  async #checkSentVersions(): Promise<void> {
    const contexts = this.#group.replicas.map(({ context }) => context as FolderContext);
    const sentFiles = contexts.flatMap(({ replica: { history, region } }) =>
      history.timeline
        .pathsChangedSince('', 0)
        .flatMap((path) => history.timeline.startedSince(path, 0))
        .flatMap((version) => (version.region !== region && version.file.kind === 'file' ? [version.file] : [])),
    );
    for (const context of contexts) {
      const locations = await findContentLocations(context, sentFiles);
      for (const [index, { path }] of sentFiles.entries())
        if (locations[index] === 'notFound')
          this.#group.violations.push(`${context.replica.region} has lost a version of ${path}`);
    }
  }

  async #injectFault(step: number): Promise<void> {
    const group = this.#group;
    const replica = group.pick(group.replicas);
    const fault = group.pick(['none', 'none', 'none', 'offline', 'stop', 'crash', 'full', 'remove']);
    if (fault === 'offline') replica.isOnline = !replica.isOnline;
    if (fault === 'full') replica.isFull = !replica.isFull;
    if (fault === 'stop') await group.finish(replica.stop());
    if (fault === 'crash') await group.finish(replica.crash());
    if (fault === 'remove' && step < 3 && !group.replicas.some(({ isRemoved }) => isRemoved))
      await group.remove(replica, this.#otherThan(replica));
  }

  #otherThan(replica: SimulatedReplica): SimulatedReplica {
    return this.#group.pick(this.#group.replicas.filter((other) => other !== replica));
  }

  #edit(replica: SimulatedReplica): void {
    if (this.#editedWhileStopped.has(replica)) return;
    if (replica.context === undefined) this.#editedWhileStopped.add(replica);
    const text = `text ${this.#contentsByHash.size}${this.#group.pick(['', '', '', '.'.repeat(5_000)])}`;
    const content = contentText(Buffer.from(text));
    this.#contentsByHash.set(hashOf(utf8(text)), content);
    const before = treeOf(replica.folder);
    editRandomly(this.#group, replica, text);
    if (Object.values(this.#recordEdit(replica, before)).includes(content)) this.#liveContents.add(content);
  }

  /** Updates the model after a user has changed a folder, and returns the folder's new state. */
  #recordEdit(replica: SimulatedReplica, before: Tree): Tree {
    const after = treeOf(replica.folder);
    // The user's own writes are durable, and a journalling file system commits the earlier writes with them.
    replica.unflushed.length = 0;
    const copiesIn = (tree: Tree, content: string) => Object.values(tree).filter((other) => other === content).length;
    for (const content of Object.values(before))
      if (copiesIn(after, content) < copiesIn(before, content)) this.#liveContents.delete(content);
    for (const path of differingPaths(before, after)) {
      const name = topNameOf(path);
      const authors = (this.#authors.get(name) ?? new Set()).add(replica);
      this.#authors.set(name, authors);
      if (authors.size === 1) this.#truths.set(name, after);
      else this.#truths.delete(name);
      for (const changedPath of [path, parentOf(path)])
        replica.changeTimes.set(changedPath, Math.floor(replica.world.clock.now()));
      replica.notify(path);
    }
    return after;
  }

  async #takeSnapshot(): Promise<void> {
    const { clock } = this.#group;
    await clock.advance(halfStepMs);
    this.#snapshots.push({ atMs: clock.now(), truths: new Map(this.#truths), isSettled: this.#authors.size === 0 });
    await clock.advance(halfStepMs);
  }

  /** Ends all faults, and checks that the replicas converge without losing or inventing anything. */
  async #settle(): Promise<void> {
    const group = this.#group;
    group.server.isReliable = true;
    group.hasRandomCrashes = false;
    await group.clock.advance(1_000);
    for (const replica of group.replicas) await this.#repair(replica);
    const deadlineMs = group.clock.now() + 3 * minuteMs;
    const hasConverged = (): boolean => group.replicas.every(({ isIdle }) => isIdle) && group.areTreesEqual();
    do await group.clock.advance(halfStepMs);
    while (!hasConverged() && group.clock.now() < deadlineMs);
    if (!hasConverged()) throw new Error(`the replicas did not converge: ${JSON.stringify(group.trees())}`);
    const [tree = {}] = group.trees();
    for (const content of this.#liveContents)
      if (!Object.values(tree).includes(content)) group.violations.push(`${content} was lost`);
    this.#compare('the synced folder', tree, { atMs: group.clock.now(), truths: this.#truths }, []);
    this.#authors.clear();
    this.#editedWhileStopped.clear();
    for (const name of topNames) this.#truths.set(name, tree);
    await this.#takeSnapshot();
  }

  async #repair(replica: SimulatedReplica): Promise<void> {
    Object.assign(replica, { isOnline: true, isFull: false });
    if (replica.isRemoved) {
      await this.#group.finish(replica.stop());
      await replica.acceptInvitation(this.#otherThan(replica));
      this.counts.reinvited++;
    }
    if (replica.context === undefined) await replica.start();
  }

  #compare(subject: string, tree: Tree, { atMs, isSettled, truths }: Snapshot, gaps: readonly HistoryGap[]): void {
    const isNewCopy = (path: string, truth: Tree): boolean =>
      !isSettled && /\.conflict-.*-\d{6}/.test(path) && !(path in truth);
    for (const [name, truth] of truths)
      for (const path of differingPaths(tree, truth))
        if (topNameOf(path) === name && !isAnnounced(path, gaps) && !isNewCopy(path, truth))
          this.#group.violations.push(`${subject} at ${atMs} has ${tree[path]} in ${path}, instead of ${truth[path]}`);
  }

  /** Checks what a restore to another destination would write, on every replica. */
  async #checkViews(snapshot: Snapshot): Promise<void> {
    const request = { path: '', atMs: snapshot.atMs, to: 'copy' };
    const truths = new Map(snapshot.truths);
    for (const { context, name, world } of this.#group.replicas) {
      const { files, gaps } = await buildPointInTimeView(
        context as FolderContext,
        request,
        new Yielder(world.clock, signal),
      );
      const tree = Object.fromEntries(
        files.map(({ hash, kind, path }) => [path, this.#contentsByHash.get(hash) ?? kind]),
      );
      this.#compare(`the view of ${name}`, tree, { ...snapshot, truths }, gaps);
      this.counts[gaps.length === 0 ? 'exact' : 'announced']++;
      if (gaps.length === 0) for (const topName of topNames) truths.set(topName, tree);
    }
  }

  async #restoreInPlace(replica: SimulatedReplica, snapshot: Snapshot): Promise<void> {
    const context = replica.context as FolderContext;
    const request = { path: '', atMs: snapshot.atMs, removeLater: true };
    const operation = { clock: replica.world.clock, signal };
    const before = treeOf(replica.folder);
    const { changed, gaps = [], isPartial, later, missing } = await previewRestore(context, request, operation);
    if (changed.length + later.length + missing.length === 0) return;
    const { failed, restored } = await this.#group.finish(restoreVersions(context, request, operation));
    const after = this.#recordEdit(replica, before);
    this.counts.inPlace++;
    if (failed.length === 0 && !isPartial)
      return this.#compare(`the restore on ${replica.name}`, after, snapshot, gaps);
    if (!isPartial && !failed.some(({ reason }) => reason.includes('its content is not on this disk')))
      this.#group.violations.push(`a restore failed: ${JSON.stringify(failed)}`);
    const wasReplaced = (path: string): boolean => restored.some((other) => isWithin(path, other));
    for (const path of Object.keys(before))
      if (after[path] === undefined && !wasReplaced(path))
        this.#group.violations.push(`a failed restore removed ${path}`);
  }
}

/** Runs one seed, and returns the broken invariants and how often each case occurred. */
export const simulateUsers = async (seed: number) => {
  const group = new SimulatedGroup({
    seed,
    strategy: seed % 4 === 0 ? 'fork' : 'lww',
    shareKey: seed % 3 === 0 ? '07'.repeat(32) : undefined,
    clockErrorMs: 500,
    rescanMinMs: 5 * minuteMs,
    collectIntervalMs: minuteMs / 2,
  });
  const simulation = new UserSimulation(group);
  await simulation.run().finally(() => group.close());
  return { violations: group.violations, ...simulation.counts, crashes: group.crashes };
};
