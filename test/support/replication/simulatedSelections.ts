/**
 * A simulation of a laptop that syncs part of an office's folder (`--only`). Its user edits files on both sides of the
 * selection, moves files and directories across the boundary, changes the selection and replaces the ignore file, also
 * while the laptop is stopped or offline or loses power. Every file has its own content, by which the model follows it.
 *
 * Nothing that has never been selected may reach the office. A file that leaves the selection but stays in the folder
 * must be named in the status, with a restore that brings it back. Nothing else may be reported.
 */
import { appendFileSync, cpSync, existsSync, mkdirSync, renameSync, rmSync, writeFileSync } from 'node:fs';
import { basename, dirname, join } from 'node:path';
import { localIgnoreFile } from '../../../replication/disk/ignore.ts';
import { restrictToSubfolders } from '../../../replication/disk/selectiveSync.ts';
import { isWithin } from '../../../replication/messages/paths.ts';
import type { FolderContext } from '../../../replication/replica/context.ts';
import { restoreVersions } from '../../../replication/replica/history/restoring.ts';
import { buildReplicaStatus, type RegionStatus } from '../../../replication/replica/status.ts';
import { contentText, treeOf } from '../trees.ts';
import { minuteMs, SimulatedGroup, type SimulatedReplica } from './simulatedGroup.ts';
import { differingPaths, type Tree } from './userEdits.ts';

const stepCount = 6;
const directories = ['docs', 'docs/old', 'clients/north/job-1', 'clients/north/job-2', 'private'];
const selections = [['docs'], ['clients/north/job-1'], ['docs/old', 'clients/north'], ['docs', 'clients/north/job-2']];
/** The laptop's own ignore rules, whose exceptions also match paths outside the selection. */
const localRules = ['', '*.tmp\n!file-*\n', '*\n!*/\n!file-*\n!moved-*\n'];
const { signal } = new AbortController();

interface Move {
  readonly from: string;
  readonly to: string;
  readonly content: string;
}

type Problems = RegionStatus['troubles'];

const describes = ({ path, text }: Problems[number], { from, to }: Move): boolean =>
  isWithin(from, path) && text.includes(`moved to ${to.slice(0, to.length - from.length + path.length)},`);

const filesOf = (tree: Tree) => Object.entries(tree).filter(([, content]) => content !== 'folder');

class SelectionSimulation {
  readonly counts = { movedOut: 0, movedIn: 0, restored: 0, deleted: 0, reselected: 0 };
  readonly #group: SimulatedGroup;
  readonly #office: SimulatedReplica;
  readonly #laptop: SimulatedReplica;
  #selection: readonly string[] = [];
  /** The contents that the office may have. */
  readonly #publicContents = new Set<string>();
  /** The earlier moves out of the selection, which later steps must not remove from the status. */
  #openMoves: readonly Move[] = [];
  #nameCount = 0;

  constructor(group: SimulatedGroup, office: SimulatedReplica, laptop: SimulatedReplica) {
    this.#group = group;
    this.#office = office;
    this.#laptop = laptop;
  }

  async run(): Promise<void> {
    const group = this.#group;
    await group.finish(this.#laptop.stop());
    writeFileSync(join(this.#laptop.folder, localIgnoreFile), group.pick(localRules));
    this.#select();
    for (const directory of directories) for (const replica of group.replicas) this.#createFile(replica, directory);
    await this.#settle();
    for (let step = 0; step < stepCount && group.violations.length === 0; step++)
      await (group.below(8) === 0 ? this.#reselectWithUnsentFiles() : this.#step());
  }

  /** Changes the selection while new files, some of which were saved again, are waiting to be sent. */
  async #reselectWithUnsentFiles(): Promise<void> {
    const group = this.#group;
    const laptop = this.#laptop;
    laptop.isOnline = false;
    const paths = this.#selection.map((directory) => this.#createFile(laptop, directory));
    for (let count = group.below(3); count > 0; count--) {
      await group.clock.advance(5_000);
      for (const path of paths) {
        appendFileSync(join(laptop.folder, path), '+');
        laptop.notify(path);
      }
    }
    await group.clock.advance(5_000);
    this.#select();
    this.counts.reselected++;
    await this.#settle();
  }

  #isSelected(path: string): boolean {
    return this.#selection.some((subfolder) => isWithin(path, subfolder));
  }

  #selectedFiles({ folder }: SimulatedReplica) {
    return filesOf(treeOf(folder)).filter(([path]) => this.#isSelected(path));
  }

  #select(): void {
    this.#selection = this.#group.pick(selections);
    this.#openMoves = [];
    restrictToSubfolders(this.#laptop.folder, this.#selection);
    this.#laptop.notify('');
  }

  #replaceIgnoreFile(): void {
    const file = join(this.#laptop.folder, localIgnoreFile);
    const rules = this.#group.pick([undefined, ...localRules]);
    if (rules === undefined) rmSync(file, { force: true });
    else writeFileSync(file, rules);
    this.#laptop.notify('');
  }

  #createFile(replica: SimulatedReplica, directory: string): string {
    const name = `file-${++this.#nameCount}`;
    mkdirSync(join(replica.folder, directory), { recursive: true });
    // Large files are stored apart from their change. Many files have the same size.
    const content = Buffer.from(name.padEnd(this.#group.pick([10, 10, 5_000]), '.'));
    writeFileSync(join(replica.folder, directory, name), content);
    if (replica === this.#office) this.#publicContents.add(contentText(content));
    const path = `${directory}/${name}`;
    replica.notify(path);
    return path;
  }

  /** Renames an entry, or copies and deletes it as a move to another disk does. */
  #move(path: string): void {
    const group = this.#group;
    const { folder } = this.#laptop;
    const newName = `moved-${++this.#nameCount}`;
    const directory = group.pick([dirname(path), dirname(path), '.', ...directories]);
    const newPath = join(directory, group.pick([newName, basename(path)]));
    if (isWithin(newPath, path) || existsSync(join(folder, newPath))) return;
    mkdirSync(join(folder, directory), { recursive: true });
    if (group.below(4) > 0) renameSync(join(folder, path), join(folder, newPath));
    else cpSync(join(folder, path), join(folder, newPath), { recursive: true });
    rmSync(join(folder, path), { recursive: true, force: true });
  }

  #act(before: Tree): void {
    const group = this.#group;
    const laptop = this.#laptop;
    const action = group.pick(['move', 'move', 'move', 'move', 'delete', 'create', 'select'] as const);
    const paths = Object.keys(before);
    if (action === 'select') {
      this.#select();
      this.counts.reselected++;
    } else if (action === 'create' || paths.length === 0)
      this.#createFile(group.pick(group.replicas), group.pick(directories));
    else if (action === 'move') this.#move(group.pick(paths));
    else rmSync(join(laptop.folder, group.pick(paths)), { recursive: true });
    const changedPaths = new Set(differingPaths(before, treeOf(laptop.folder)));
    for (const path of changedPaths) {
      laptop.changeTimes.set(path, Math.floor(laptop.world.clock.now()));
      // A watcher reports a renamed directory, but not its contents.
      if (!changedPaths.has(dirname(path))) laptop.notify(path);
    }
  }

  async #step(): Promise<void> {
    const group = this.#group;
    const laptop = this.#laptop;
    const earlierProblems = new Set(this.#listProblems().map(({ path, text }) => path + text));
    const fault = group.pick(['none', 'none', 'stop', 'offline', 'crash']);
    if (fault === 'stop') await group.finish(laptop.stop());
    laptop.isOnline = fault !== 'offline';
    group.hasRandomCrashes = true;
    group.server.isReliable = false;
    // A power cut must not undo the edits of the user.
    for (const { unflushed } of group.replicas) unflushed.length = 0;
    const before = treeOf(laptop.folder);
    const selection = this.#selection;
    laptop.logLines.length = 0;
    if (group.below(4) === 0) this.#replaceIgnoreFile();
    this.#act(before);
    const moves = selection === this.#selection ? this.#findMovesOut(before) : [];
    await group.clock.advance(group.pick([0, 100, 2_000]));
    if (fault === 'crash') await group.finish(laptop.crash());
    await this.#settle();
    const problems = this.#listProblems().filter(({ path, text }) => !earlierProblems.has(path + text));
    this.#checkReports(moves, problems);
    this.#checkOpenMoves(moves);
    if (moves.length > 0 && !laptop.logLines.some(({ action }) => action === 'left_selection'))
      group.violations.push(`the log does not mention the move of ${moves[0]?.from}`);
    if (moves.length > 0 && group.below(2) === 0) await this.#restore(moves, problems);
  }

  #findMovesOut(before: Tree): readonly Move[] {
    const after = treeOf(this.#laptop.folder);
    const arrivals = filesOf(after).filter(([path]) => !(path in before));
    return filesOf(before).flatMap(([from, content]) => {
      if (from in after) return [];
      const [to] = arrivals.find(([, other]) => other === content) ?? [];
      if (to === undefined) this.counts.deleted++;
      else if (this.#isSelected(from) !== this.#isSelected(to))
        this.counts[this.#isSelected(to) ? 'movedIn' : 'movedOut']++;
      return to !== undefined && this.#isSelected(from) && !this.#isSelected(to) ? [{ from, to, content }] : [];
    });
  }

  #listProblems(): Problems {
    const { context, world } = this.#laptop;
    return buildReplicaStatus(context as FolderContext, world.clock.now()).troubles;
  }

  #checkReports(moves: readonly Move[], problems: Problems): void {
    const { violations } = this.#group;
    for (const move of moves)
      if (!problems.some((problem) => describes(problem, move)))
        violations.push(`${move.from} has silently moved to ${move.to}`);
    for (const problem of problems)
      if (!moves.some((move) => describes(problem, move))) violations.push(`${problem.path} was not ${problem.text}`);
  }

  /** A move is open for as long as its file stays where it went, and nothing is at its old path. */
  #checkOpenMoves(newMoves: readonly Move[]): void {
    const tree = treeOf(this.#laptop.folder);
    const problems = this.#listProblems();
    const openMoves = this.#openMoves.filter(({ from, to, content }) => tree[to] === content && !(from in tree));
    for (const move of openMoves)
      if (!problems.some((problem) => describes(problem, move)))
        this.#group.violations.push(`the move of ${move.from} is no longer reported`);
    this.#openMoves = [...openMoves, ...newMoves];
  }

  /** Does what the suggested commands do, and then removes the unselected copies, so that contents stay unique. */
  async #restore(moves: readonly Move[], problems: Problems): Promise<void> {
    const group = this.#group;
    const { context, folder, notify, world } = this.#laptop;
    for (const { path, remedy = '' } of problems) {
      const atMs = Date.parse(remedy.split('--at ')[1] ?? '');
      // The command also runs while the replica is stopped, so it must not need the server.
      const { disk, replica } = context as FolderContext;
      await group.finish(restoreVersions({ disk, replica }, { path, atMs }, { clock: world.clock, signal }));
      notify(path);
    }
    await this.#settle();
    const officeTree = treeOf(this.#office.folder);
    for (const { from, content } of moves)
      if (officeTree[from] !== content) group.violations.push(`${from} was not restored`);
    for (const { path, text } of this.#listProblems())
      if (problems.some((problem) => problem.text === text)) group.violations.push(`${path} is still reported`);
    for (const { to } of moves) rmSync(join(folder, to));
    this.counts.restored += moves.length;
  }

  /** Ends all faults, and checks that the selected part converges and that nothing else has been published. */
  async #settle(): Promise<void> {
    const group = this.#group;
    const [office, laptop] = [this.#office, this.#laptop];
    for (const [, content] of this.#selectedFiles(laptop)) this.#publicContents.add(content);
    group.server.isReliable = true;
    group.hasRandomCrashes = false;
    laptop.isOnline = true;
    await group.clock.advance(1_000);
    if (laptop.context === undefined) await laptop.start();
    const deadlineMs = group.clock.now() + 3 * minuteMs;
    const hasConverged = (): boolean =>
      group.replicas.every(({ isIdle }) => isIdle) &&
      laptop.context?.disk.pendingRulesDelayMs === 0 &&
      String(this.#selectedFiles(office)) === String(this.#selectedFiles(laptop));
    do await group.clock.advance(4_000);
    while (!hasConverged() && group.clock.now() < deadlineMs);
    if (!hasConverged()) throw new Error(`${this.#selection} did not converge: ${JSON.stringify(group.trees())}`);
    for (const [path, content] of filesOf(treeOf(office.folder)))
      if (!this.#publicContents.has(content)) group.violations.push(`the unselected ${path} was published`);
  }
}

export const simulateSelections = async (seed: number) => {
  const group = new SimulatedGroup({
    seed,
    strategy: 'lww',
    clockErrorMs: 1_000,
    rescanMinMs: minuteMs,
    recordsLog: true,
  });
  try {
    for (let count = 0; count < 2; count++) await group.add();
    const [office, laptop] = group.replicas as [SimulatedReplica, SimulatedReplica];
    const simulation = new SelectionSimulation(group, office, laptop);
    await simulation.run();
    return { ...simulation.counts, violations: group.violations };
  } finally {
    await group.close();
  }
};
