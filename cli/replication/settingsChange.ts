/**
 * The settings that a command saves in a folder: its configuration, its selection and its retention period. They are
 * saved after all checks. Two steps can still fail later, redeeming an invitation and starting a service, so the change
 * can be undone.
 */
import { existsSync, readFileSync, rmSync } from 'node:fs';
import { join } from 'node:path';
import { isDeepStrictEqual } from 'node:util';
import { readableFile, secretFile, writeFileAtomic } from '../../cluster/files/write.ts';
import { localIgnoreFile } from '../../replication/disk/ignore.ts';
import { selectionFile } from '../../replication/disk/selectionFile.ts';
import { changesSelection, restrictToSubfolders, selectedSubfolders } from '../../replication/disk/selectiveSync.ts';
import { assertStopped, readRetention, saveRetention } from '../../replication/process/folderSettings.ts';
import {
  isReplicated,
  type ReplicaConfig,
  readReplicaConfig,
  replicaConfigPath,
} from '../../replication/process/regionFile.ts';
import type { Arguments } from '../arguments.ts';
import type { Context } from '../context.ts';
import { plain } from '../render/text.ts';

/** A folder whose configuration is known, but has not been saved yet. */
export interface PreparedFolder {
  readonly folder: string;
  readonly replicaConfig: ReplicaConfig;
  /** Whether `save` redeems an invitation, which cannot be undone. */
  readonly isInvited: boolean;
  /** Makes the folder a member of its sync group. */
  readonly save: () => unknown;
}

const readIfPresent = (file: string): string | undefined => (existsSync(file) ? readFileSync(file, 'utf8') : undefined);

/** Returns a function that gives a file its current content again, or removes the file if it does not exist yet. */
export const rememberFile = (file: string, describe: typeof secretFile): (() => void) => {
  const text = readIfPresent(file);
  return () => {
    if (text === undefined) rmSync(file, { force: true });
    else if (text !== readIfPresent(file)) writeFileAtomic(describe(file, text));
  };
};

export class SettingsChange {
  /** Whether the command leaves all saved settings as they are. */
  readonly isEmpty: boolean;
  readonly changesSelection: boolean;
  readonly #context: Context;
  readonly #args: Arguments<'replicate'>;
  readonly #prepared: PreparedFolder;
  readonly #undoSteps: (() => unknown)[] = [];

  /** Nothing is changed yet. @throws UsageError if the selection is invalid */
  constructor(context: Context, args: Arguments<'replicate'>, prepared: PreparedFolder) {
    const { folder, isInvited, replicaConfig } = prepared;
    this.#context = context;
    this.#args = args;
    this.#prepared = prepared;
    this.changesSelection = changesSelection(folder, args.only);
    const keepsConfig = isReplicated(folder) && isDeepStrictEqual(readReplicaConfig(folder), replicaConfig);
    this.isEmpty = keepsConfig && !isInvited && !this.changesSelection && args.keep === undefined;
  }

  /**
   * Saves the settings. The caller must call `undo` if this or a later step fails.
   * @throws StoreError if a running replica would see the new selection or retention period
   */
  async save(): Promise<void> {
    const { clock } = this.#context;
    const { keep, only } = this.#args;
    const { folder, save } = this.#prepared;
    if (isReplicated(folder) && (this.changesSelection || keep !== undefined)) await assertStopped(folder, clock);
    this.#undoSteps.push(this.#rememberFiles());
    // The selection comes first, so that an interrupted command cannot leave a member that would publish everything.
    if (this.changesSelection) restrictToSubfolders(folder, only);
    await save();
    if (keep === undefined) return;
    const previousMs = await readRetention(folder, clock);
    await saveRetention(folder, clock, keep);
    this.#undoSteps.push(() => saveRetention(folder, clock, previousMs));
  }

  async undo(): Promise<void> {
    for (const step of this.#undoSteps.splice(0).reverse()) await step();
  }

  #rememberFiles(): () => void {
    const { folder, isInvited } = this.#prepared;
    const configFile = replicaConfigPath(folder);
    const previousConfig = readIfPresent(configFile);
    const hadSelection = selectedSubfolders(folder) !== undefined;
    const restoreConfig = rememberFile(configFile, secretFile);
    const selectionFiles = this.changesSelection ? [selectionFile, localIgnoreFile] : [];
    const restoreSteps = selectionFiles.map((file) => rememberFile(join(folder, file), readableFile));
    return () => {
      // An invitation works only once, so the folder needs the keys that it has received.
      const hasJoined = isInvited && readIfPresent(configFile) !== previousConfig;
      if (!hasJoined) restoreConfig();
      // A new member without its first selection would publish everything.
      if (!hasJoined || hadSelection) for (const restore of restoreSteps) restore();
      if (hasJoined)
        this.#context.output.warn(
          `${plain(folder + selectionNote(folder))}: the folder keeps the credentials from the invitation, so that you can repeat the command`,
        );
    };
  }
}

export const selectionNote = (folder: string): string => {
  const subfolders = selectedSubfolders(folder);
  return subfolders === undefined ? '' : `, limited to ${subfolders.join(', ') || 'nothing'}`;
};
