export function imitateMacDisk(root: string): () => void;
export declare const mapFsArguments: (
  mapsByName: Readonly<Record<string, (args: unknown[]) => unknown[]>>,
) => () => void;
