/** Describes the contents of a folder as text that tests can compare. */
import { createHash } from 'node:crypto';
import { lstatSync, readdirSync, readFileSync, readlinkSync } from 'node:fs';
import { join } from 'node:path';

/** Maps each path to its type, executable bit and content. `.isochron` is excluded. */
export const treeOf = (root: string, folder = ''): Readonly<Record<string, string>> => {
  const entries: Record<string, string> = {};
  for (const name of readdirSync(join(root, folder)).sort()) {
    if (folder === '' && name === '.isochron') continue;
    const path = folder === '' ? name : `${folder}/${name}`;
    const absolutePath = join(root, path);
    const stat = lstatSync(absolutePath);
    if (stat.isDirectory()) Object.assign(entries, { [path]: 'folder' }, treeOf(root, path));
    else if (stat.isSymbolicLink()) entries[path] = `-> ${readlinkSync(absolutePath)}`;
    else entries[path] = `${(stat.mode & 0o100) === 0 ? '' : 'x '}${contentText(readFileSync(absolutePath))}`;
  }
  return entries;
};

/** Returns short content unchanged, and longer content as its length and digest. */
export const contentText = (bytes: Buffer): string =>
  bytes.length < 80 ? bytes.toString() : `${bytes.length} ${createHash('sha256').update(bytes).digest('hex')}`;
