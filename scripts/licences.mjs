/** Collects the licences of the packages that are compiled into a bundle. */
import { readdirSync, readFileSync } from 'node:fs';
import { join, relative } from 'node:path';

export const licenceSeparator = `\n${'-'.repeat(72)}\n\n`;

/** Returns the folder of the installed package that a module belongs to, or undefined for this project's modules. */
export const findPackageFolder = (root, id) => {
  const folder = /^.*node_modules[/\\](?:@[^/\\]+[/\\])?[^/\\]+/.exec(relative(root, id))?.[0];
  return folder && join(root, folder);
};

/** @param output the chunks and assets that rolldown generated */
export const collectLicences = (root, output) => {
  const modules = output.flatMap((file) => file.moduleIds ?? []);
  const packages = new Set(modules.flatMap((id) => findPackageFolder(root, id) ?? []));
  const texts = [...packages].sort().map((path) => {
    const file = readdirSync(path).find((name) => /^licen[cs]e/i.test(name));
    const { name, version, license } = JSON.parse(readFileSync(join(path, 'package.json'), 'utf8'));
    return `${name} ${version}\n\n${file === undefined ? license : readFileSync(join(path, file), 'utf8')}`;
  });
  return texts.join(licenceSeparator);
};
