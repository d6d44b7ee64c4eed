/** Runs small applications in processes of their own, for behaviour that depends on how their modules are loaded. */
import { execFile } from 'node:child_process';
import { symlinkSync } from 'node:fs';
import { join } from 'node:path';
import { root } from '../repository.ts';
import { temporaryDirectory } from '../temporary.ts';
import { writeFiles } from '../web/recipes.ts';

/** Creates a project in which `isochron` is this checkout. */
export const createProject = (files: Readonly<Record<string, string>>): string => {
  const project = temporaryDirectory();
  writeFiles(project, { 'package.json': '{ "type": "module" }', 'node_modules/.keep': '', ...files });
  symlinkSync(root, join(project, 'node_modules/isochron'));
  for (const name of ['xstate', 'tsx', 'vitest'])
    symlinkSync(join(root, 'node_modules', name), join(project, 'node_modules', name));
  return project;
};

/** Resolves with the output of Node.js, even if it fails. */
export const runNode = (project: string, ...args: string[]): Promise<string> =>
  new Promise((resolve) =>
    execFile(process.execPath, args, { cwd: project }, (_error, stdout, stderr) => resolve(stdout + stderr)),
  );
