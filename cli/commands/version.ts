/** `isochron version` prints the installed version. */
import { version } from '../../runtime/version.ts';
import type { Context } from '../context.ts';

export const run = async ({ output }: Context): Promise<undefined> => {
  const { arch, platform, versions } = process;
  output.result({ version, node: versions.node, platform: `${platform}-${arch}` }, () => version);
};
