/** Locates third-party captures that cannot be redistributed. Tests that read them have the tag `captures`. */
import { existsSync } from 'node:fs';
import { resolve } from 'node:path';

const dataFolder = process.env.ISOCHRON_VECTORS ?? resolve(import.meta.dirname, '../../../../shared/data');
const csiFolder = resolve(dataFolder, 'csi');

export const capturePath = (name: string): string => resolve(existsSync(csiFolder) ? csiFolder : dataFolder, name);
