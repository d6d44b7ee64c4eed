/**
 * Adds simulated radios and two synced folders to a temporary cluster, so that the sampler and the conflict resolver
 * can be seen at work without hardware or setup.
 */
import { join, relative } from 'node:path';
import { clusterPaths } from '../files/clusterFiles.ts';
import { type NodeConfigJson, nodeConfigSchema } from '../files/configSchema.ts';
import { nodePaths } from '../files/nodeFiles.ts';
import { readValidatedJson } from '../files/read.ts';
import { jsonText, makeDirectory, readableFile, writeFileAtomic } from '../files/write.ts';

export const demoFolderNodes = ['validator-1', 'validator-2'] as const;

export const demoFolder = (dir: string, node: string): string => join(dir, 'folders', node);

/** Maximum cluster size that gets simulated radios. Each node simulates all of its links on its event loop. */
const radioNodesMax = 16;

/** The sampler runs inline, because starting a thread for each one would make startup about 25 % slower. */
const simulatedRadio = { source: 'sim:', isolation: 'inline' } as const;

const readmeText = 'Files in this folder are synced through the cluster with the folder next to it.\n';

export const addDemo = (
  dir: string,
  nodes: readonly string[],
  { validators, devices }: { readonly validators: number; readonly devices: number },
): void => {
  // Every radio link has a device at one end, so a cluster without devices gets no radios.
  const hasRadios = devices > 0 && nodes.length <= radioNodesMax;
  const folderNodes: readonly string[] = validators < demoFolderNodes.length ? [] : demoFolderNodes;
  for (const name of nodes) {
    const nodeDir = clusterPaths(dir).node(name);
    const demoSettings: Partial<NodeConfigJson> = {
      ...(hasRadios && { hardware: simulatedRadio }),
      ...(folderNodes.includes(name) && { folder: { path: relative(nodeDir, demoFolder(dir, name)) } }),
    };
    const file = nodePaths(nodeDir).config;
    writeFileAtomic(readableFile(file, jsonText({ ...readValidatedJson(file, nodeConfigSchema), ...demoSettings })));
  }
  for (const name of folderNodes) makeDirectory(demoFolder(dir, name));
  const [firstNode] = folderNodes;
  if (firstNode !== undefined)
    writeFileAtomic(readableFile(join(demoFolder(dir, firstNode), 'README.txt'), readmeText));
};
